//! A certificate authority that the clients of a test trust.

use rcgen::{BasicConstraints, Certificate, CertificateParams, IsCa, KeyPair};
use tempfile::NamedTempFile;

pub(crate) struct Authority {
    pub(crate) certificate: Certificate,
    file: NamedTempFile,
}

impl Authority {
    pub(crate) fn new() -> Authority {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let certificate = params.self_signed(&key).expect("a certificate");
        let file = NamedTempFile::new().expect("a file");
        std::fs::write(&file, certificate.pem() + &key.serialize_pem()).expect("it is written");
        Authority { certificate, file }
    }

    /// The file with the certificate and the key.
    pub(crate) fn path(&self) -> String {
        self.file.path().display().to_string()
    }
}
