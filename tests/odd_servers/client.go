// A plain net/http client, with the flags of the differential test. It prints one JSON object.
// It must build with Go 1.19, the version of Debian 12.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/cookiejar"
	"os"
	"strings"
	"time"
)

var (
	method     = flag.String("method", "GET", "the method of the request")
	data       = flag.String("data", "", "a file with the body of the request")
	ca         = flag.String("ca", "", "a file with the trusted certificates")
	identity   = flag.String("identity", "", "a file with a client certificate and its key")
	insecure   = flag.Bool("insecure", false, "do not verify certificates")
	oldTLS     = flag.Bool("old-tls", false, "accept TLS 1.0 and 1.1")
	compressed = flag.Bool("compressed", false, "ask for a compressed body")
	redirects  = flag.Int("redirects", 0, "the number of redirects to follow")
	timeout    = flag.Duration("timeout", 10*time.Second, "the time limit")
)

const bodyBytesMax = 16 << 20

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func tlsConfig() *tls.Config {
	config := &tls.Config{InsecureSkipVerify: *insecure, RootCAs: x509.NewCertPool()}
	if *ca != "" {
		config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(*ca)))
	}
	if *identity != "" {
		config.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(*identity, *identity))}
	}
	if *oldTLS {
		config.MinVersion = tls.VersionTLS10
	}
	return config
}

// dialLoopback connects to loopback, whatever the name of the host is.
func dialLoopback(ctx context.Context, network, address string) (net.Conn, error) {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort("127.0.0.1", port))
}

func checkRedirect(_ *http.Request, earlier []*http.Request) error {
	if *redirects == 0 {
		return http.ErrUseLastResponse
	}
	if len(earlier) > *redirects {
		return errors.New("too many redirects")
	}
	return nil
}

func ask(url string) (int, []byte, error) {
	client := http.Client{
		Timeout:       *timeout,
		Jar:           must(cookiejar.New(nil)),
		CheckRedirect: checkRedirect,
		Transport: &http.Transport{
			DialContext:        dialLoopback,
			TLSClientConfig:    tlsConfig(),
			ForceAttemptHTTP2:  true,
			DisableCompression: !*compressed,
		},
	}
	var sent io.Reader
	if *data != "" {
		sent = strings.NewReader(string(must(os.ReadFile(*data))))
	}
	request, err := http.NewRequest(*method, url, sent)
	if err != nil {
		return 0, nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, bodyBytesMax))
	return response.StatusCode, body, err
}

func is[T error](err error) bool {
	var target T
	return errors.As(err, &target)
}

func failedVerification(err error) bool {
	return is[x509.UnknownAuthorityError](err) || is[x509.HostnameError](err) ||
		is[x509.CertificateInvalidError](err) || is[x509.UnhandledCriticalExtension](err) ||
		is[x509.InsecureAlgorithmError](err) || is[x509.ConstraintViolationError](err)
}

func main() {
	flag.Parse()
	status, body, err := ask(flag.Arg(0))
	result := map[string]any{
		"status": status, "body": string(body), "error": "", "unverified": failedVerification(err),
	}
	if err != nil {
		result["error"] = err.Error()
	}
	if err := json.NewEncoder(os.Stdout).Encode(result); err != nil {
		log.Fatal(err)
	}
}
