//! The default of `minDays` is a share of a short lifetime. A written one is exact.

use probity_proto::v1::Reason;
use time::{Duration, OffsetDateTime};

use crate::common::tls::{Authority, acceptor};
use crate::common::*;

#[tokio::test]
async fn certificate_is_bad_only_when_its_renewal_is_overdue() {
    let authority = Authority::new();
    for (age_days, left_days, options, reason) in [
        (0, 6, "", Reason::Good),
        (4, 2, "", Reason::Good),
        (5, 1, "", Reason::TlsExpiresSoon),
        (77, 13, "", Reason::TlsExpiresSoon),
        (300, 15, "", Reason::Good),
        (0, 6, ", minDays: 14", Reason::TlsExpiresSoon),
    ] {
        let identity = authority.issue_with("shop.test", |params| {
            params.not_before = OffsetDateTime::now_utc() - Duration::hours(24 * age_days + 1);
            params.not_after = OffsetDateTime::now_utc() + Duration::days(left_days);
        });
        let acceptor = acceptor(identity, &[]);
        let server = serve(move |stream, _| {
            let accepted = acceptor.accept(stream);
            async move {
                if let Ok(mut stream) = accepted.await {
                    read_request(&mut stream).await;
                }
            }
        })
        .await;
        let tls = format!("serverName: shop.test, ca: {:?}{options}", authority.pem());

        let result = probe(&format!("target: tls://{server}\ntls: {{{tls}}}")).await;

        assert_eq!(result.reason, reason, "{age_days} {left_days}: {}", result.message);
    }
}
