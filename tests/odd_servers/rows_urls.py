"""The URLs of targets, and redirects."""

import functools

from certificates import leaf
from row import BLACKBOX, broken, issue, odd, plain
from servers import Pair, Tcp, Tls, answer, replies, sends

NOT_FOUND = answer(status=b"404 Not Found", body=b"")


def moved(location, *headers, status=302):
    return answer(b"Location: " + location, *headers, status=b"%d Moved" % status, body=b"")


def site(reply):
    """`reply` is a function of the request and the server's port."""

    def handler(peer):
        peer.send(reply(peer.request(), peer.port))
        peer.close()

    return Tcp(handler)


def serves(*targets):
    return sends(lambda request: answer() if request.target in targets else NOT_FOUND)


def serves_host(name):
    def reply(request, port):
        return answer() if request.header(b"Host").lower() == b"%s:%d" % (name, port) else NOT_FOUND

    return site(reply)


def redirect(location, *targets, status=302, accepts=lambda _: True):
    """Redirects from /a/start. The page is at each of `targets`."""

    def reply(request, port):
        if request.target == b"/a/start":
            return moved(location.replace(b"PORT", b"%d" % port), status=status)
        return answer() if request.target in targets and accepts(request) else NOT_FOUND

    return site(reply)


def first_answer(reply):
    """Sends `reply` for /a/start, and the page for /end."""
    return sends(lambda r: {b"/a/start": reply, b"/end": answer()}.get(r.target, NOT_FOUND))


def hops(count):
    def reply(request):
        done = int(request.target.partition(b"?")[2] or 0)
        return answer() if done == count else moved(b"?%d" % (done + 1))

    return sends(reply)


def wants_cookie(cookie):
    again = moved(b"/a/start", b"Set-Cookie: " + cookie)
    return sends(lambda request: answer() if b"seen=" in request.header(b"Cookie") else again)


def across(first, url, second):
    """A server of the class `first` redirects to the server `second`."""
    return Pair(first.scheme, lambda port: first(replies(moved(url % port))), second)


def is_get(request):
    return request.method == b"GET" and not request.body


def is_post(request):
    return request.method == b"POST" and request.body == b"a=1"


follows = {"redirects": 5, "url": "127.0.0.1:{port}/a/start"}
plain_redirect, odd_redirect, broken_redirect = (
    functools.partial(kind, **follows) for kind in (plain, odd, broken)
)
POST = {"method": "POST", "data": b"a=1"}
WWW = Tls(certificate=leaf(extensions="subjectAltName=DNS:www.shop.test"))

TARGETS = [
    plain("url: no path", serves(b"/"), url="127.0.0.1:{port}"),
    plain("url: query without a path", serves(b"/?a=1"), url="127.0.0.1:{port}?a=1"),
    plain("url: fragment", serves(b"/a"), url="127.0.0.1:{port}/a#top"),
    plain("url: escaped slash", serves(b"/a%2Fb"), url="127.0.0.1:{port}/a%2Fb"),
    plain("url: two slashes", serves(b"//a"), url="127.0.0.1:{port}//a"),
    plain("url: UTF-8 in the path", serves(b"/%C3%A9", b"/%c3%a9"), url="127.0.0.1:{port}/é"),
    odd("url: space in the path", serves(b"/a%20b"), url="127.0.0.1:{port}/a b"),
    plain(
        "url: JSON in the query",
        serves(b'/?q={"a":[1]}', b"/?q={%22a%22:[1]}"),
        url='127.0.0.1:{port}/?q={{"a":[1]}}',
    ),
    plain("url: bar in the query", serves(b"/?a|b"), url="127.0.0.1:{port}/?a|b"),
    odd("url: lone percent sign", serves(b"/100%"), url="127.0.0.1:{port}/100%"),
    odd("url: dot segments", serves(b"/b"), url="127.0.0.1:{port}/a/../b"),
    plain(
        "url: user and password",
        sends(lambda r: answer() if r.header(b"Authorization") == b"Basic YTpiQGM=" else NOT_FOUND),
        url="a:b%40c@127.0.0.1:{port}/",
    ),
    plain("url: host in capitals", serves_host(b"shop.test"), url="SHOP.test:{port}/"),
    plain(
        "url: underscore in the host",
        serves_host(b"my_shop.test"),
        url="my_shop.test:{port}/",
        report="https://github.com/metalbear-co/mirrord/pull/4285",
    ),
    plain(
        "url: dot after the host",
        serves(b"/"),
        url="shop.test.:{port}/",
        report=issue("curl/curl", 3022),
    ),
    plain(
        "url: international host",
        serves_host(b"xn--bcher-kva.test"),
        url="bücher.test:{port}/",
        report=issue(BLACKBOX, 626),
    ),
]

REDIRECTS = [
    plain_redirect("redirect: absolute", redirect(b"http://127.0.0.1:PORT/end", b"/end")),
    plain_redirect("redirect: relative", redirect(b"end", b"/a/end")),
    plain_redirect("redirect: dot segments", redirect(b"../../b/./end", b"/b/end")),
    plain_redirect("redirect: only a query", redirect(b"?a=1", b"/a/start?a=1")),
    plain_redirect("redirect: no scheme", redirect(b"//127.0.0.1:PORT/end", b"/end")),
    plain_redirect("redirect: scheme in capitals", redirect(b"HTTP://127.0.0.1:PORT/end", b"/end")),
    plain_redirect("redirect: fragment", redirect(b"/end#top", b"/end")),
    plain_redirect("redirect: URL in the query", redirect(b"/e?u=http://a/", b"/e?u=http://a/")),
    plain_redirect("redirect: query without a path", redirect(b"http://127.0.0.1:PORT?a", b"/?a")),
    odd_redirect(
        "redirect: space in the path",
        redirect(b"/a b", b"/a%20b"),
        report=issue("projectdiscovery/nuclei", 5900),
    ),
    odd_redirect("redirect: space in the query", redirect(b"/e?a b", b"/e?a%20b", b"/e?a+b")),
    odd_redirect("redirect: UTF-8", redirect("/é".encode(), b"/%C3%A9", b"/%c3%a9")),
    odd_redirect("redirect: Latin-1", redirect(b"/\xe9", b"/%E9", b"/%e9")),
    odd_redirect("redirect: braces", redirect(b"/{a}", b"/{a}", b"/%7Ba%7D")),
    odd_redirect("redirect: lone percent sign", redirect(b"/100%", b"/100%")),
    odd_redirect("redirect: backslash", redirect(b"/b\\c", b"/b\\c", b"/b%5Cc", b"/b/c")),
    odd_redirect(
        "redirect: international host", redirect("http://bücher.test:PORT/end".encode(), b"/end")
    ),
    broken_redirect("redirect: three slashes", redirect(b"http:///127.0.0.1:PORT/end", b"/end")),
    broken_redirect("redirect: invalid port", redirect(b"http://127.0.0.1:99999/end")),
    broken_redirect("redirect: another scheme", redirect(b"app://open")),
    odd_redirect("redirect: two locations", first_answer(moved(b"/end", b"Location: /other"))),
    odd_redirect("redirect: no location", sends(answer(status=b"302 Moved")), status=302),
    odd_redirect("redirect: empty location", sends(moved(b"")), status=302, body=b""),
    plain_redirect(
        "redirect: location in a 201", sends(moved(b"/end", status=201)), status=201, body=b""
    ),
    odd_redirect(
        "redirect: empty body that claims gzip",
        first_answer(moved(b"/end", b"Content-Encoding: gzip")),
        compressed=True,
    ),
    odd_redirect("redirect: 300", redirect(b"/end", b"/end", status=300)),
    odd_redirect(
        "redirect: body is cut off",
        first_answer(b"HTTP/1.1 302 Moved\r\nLocation: /end\r\nContent-Length: 9\r\n\r\n"),
    ),
    plain_redirect(
        "redirect: body of 2 MB",
        first_answer(answer(b"Location: /end", status=b"302 Go", body=b"a" * 2_000_000)),
    ),
    plain_redirect(
        "redirect: 301 of a POST", redirect(b"/e", b"/e", status=301, accepts=is_get), **POST
    ),
    plain_redirect(
        "redirect: 303 of a POST", redirect(b"/e", b"/e", status=303, accepts=is_get), **POST
    ),
    plain_redirect(
        "redirect: 307 of a POST", redirect(b"/e", b"/e", status=307, accepts=is_post), **POST
    ),
    plain_redirect(
        "redirect: 308 of a POST", redirect(b"/e", b"/e", status=308, accepts=is_post), **POST
    ),
    plain_redirect("redirect: as many as allowed", hops(5)),
    broken_redirect("redirect: one too many", hops(6)),
    broken_redirect("redirect: loop", redirect(b"/a/start")),
    plain_redirect("redirect: to itself with a cookie", wants_cookie(b"seen=1; Path=/; HttpOnly")),
    odd_redirect("redirect: cookie with a space", wants_cookie(b"seen=a b")),
    odd_redirect("redirect: cookie with a wrong date", wants_cookie(b"seen=1; Expires=soon")),
    broken_redirect("redirect: expired cookie", wants_cookie(b"seen=1; Max-Age=0")),
    plain_redirect("redirect: to https", across(Tcp, b"https://127.0.0.1:%d/", Tls())),
    odd_redirect(
        "redirect: from https to http", across(Tls, b"http://127.0.0.1:%d/", sends(answer()))
    ),
    plain_redirect(
        "redirect: to https of another host",
        across(Tls, b"https://www.shop.test:%d/", WWW),
        report=issue(BLACKBOX, 511),
    ),
    broken_redirect(
        "redirect: to a host with another name", across(Tls, b"https://shop.test:%d/", WWW)
    ),
]

ROWS = TARGETS + REDIRECTS
