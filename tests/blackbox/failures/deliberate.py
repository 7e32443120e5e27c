"""Where Probity differs from blackbox_exporter. docs/reference/blackbox.md gives the reasons.

A difference lists Probity's own series and values. A `-` marks a series that Probity lacks.
"""

CERTIFICATE = "ssl_earliest_cert_expiry ssl_last_chain_expiry_timestamp ssl_last_chain_info"
HANDSHAKE = f"{CERTIFICATE} tls_version_info:TLS_1.3=1"
ZERO_PHASES = " ".join(f"http_duration:{p}=0" for p in ["connect", "tls", "processing", "transfer"])
NO_LOOKUP = "-dns_lookup_time -ip_addr_hash -ip_protocol"
FAILED_LOOKUP = "dns_lookup_time ip_addr_hash=0 ip_protocol=0"
IPV6 = "ip_addr_hash=1751717746 ip_protocol=6"
NO_DNS_ANSWER = "dns_answer_rrs=0 dns_query_succeeded=0 success=0"
STATES = ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"]
HEALTH = " ".join(f"grpc_healthcheck_response:{state}=0" for state in STATES)
NO_HEALTH = " ".join(f"-grpc_healthcheck_response:{state}" for state in STATES)
NO_LENGTH = "http_uncompressed_body_length=0"

# Every TCP probe has this series, as in blackbox_exporter 0.23.
TCP_WITHOUT_CONNECTION = "failed_due_to_regex=0"

DELIBERATE = {
    # The certificate is reported whenever the server has sent one.
    "http: TLS, no answer": f"{HANDSHAKE} tls_cipher_info",
    "http: TLS, expired": CERTIFICATE,
    "http: TLS, self-signed": CERTIFICATE,
    "http: TLS, wants a certificate": CERTIFICATE,
    "tcp: TLS, expired": CERTIFICATE,
    "grpc: TLS, not serving": "ssl_last_chain_expiry_timestamp",
    "grpc: TLS, code 5": HANDSHAKE,
    "grpc: TLS, bad message": HANDSHAKE,
    "grpc: TLS, untrusted": CERTIFICATE,
    # curl accepts these answers.
    "http: two lengths": (
        "success=1 http_content_length=5 http_duration:transfer=+ http_status_code=200 "
        "http_uncompressed_body_length=23 http_version=1.1"
    ),
    "http: date Sun, 06 Nov 1994 08:49:37 +0100": "http_last_modified_timestamp=784108177",
    # Patterns work on a redirect that is not followed.
    "http: wanted redirect, pattern": "success=1 failed_due_to_regex=0",
    # A body that cannot be decompressed has no length.
    "http: gzip cut, gzip": NO_LENGTH,
    "http: gzip, wrong checksum": NO_LENGTH,
    "http: gzip, bytes after the end": NO_LENGTH,
    "http: deflate, cut": NO_LENGTH,
    # A module that cannot work sends no request.
    "http: missing ca_file": ZERO_PHASES,
    "http: missing body_file": ZERO_PHASES,
    "http: bad method": ZERO_PHASES,
    "http: zip, unknown": (
        f"{NO_LENGTH} http_content_length=0 http_status_code=0 http_version=0 "
        "http_duration:connect=0 http_duration:processing=0 http_duration:transfer=0"
    ),
    # Targets that can never work fail at another step.
    "tcp: source of another family": "ip_addr_hash=0 ip_protocol=0",
    "grpc: target shop.test:99999": (
        f"{NO_LOOKUP} {NO_HEALTH} -grpc_duration:check grpc_status_code=0"
    ),
    "grpc: target :1": NO_LOOKUP,
    "grpc: target a b:1": FAILED_LOOKUP,
    "grpc: target [::1": FAILED_LOOKUP,
    "dns: target shop.test:": "dns_duration:request=0",
    "dns: target shop.test:ssh": "dns_duration:request=+",
    # An IPv6 address in brackets always works.
    "grpc: target [::1]": f"{IPV6} {HEALTH} grpc_duration:check=+ grpc_status_code=14",
    "grpc: target [::ffff:127.0.0.1]:1": "grpc_status_code=14",
    "icmp: target [::1]": f"{IPV6} success=1 icmp_duration:rtt=+ icmp_reply_hop_limit=64",
    "dns: target [::1]": f"{IPV6} dns_duration:request=+",
    # DNS answers are read as a resolver reads them.
    "dns: text TXT": NO_DNS_ANSWER,
    "dns: record missing": NO_DNS_ANSWER,
    "dns: other question": NO_DNS_ANSWER,
    "dns: more than 512 bytes": "success=1 dns_answer_rrs=40 dns_query_succeeded=1",
    "dns: truncated": "success=0 dns_query_succeeded=0",
}
