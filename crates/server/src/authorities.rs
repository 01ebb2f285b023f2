//! Additional certificate authorities (CAs) for outgoing connections. As in MinIO, they are read from `CAs` in the
//! certificate directory.

use anyhow::Context;
use certificates::{AUTHORITIES_DIRECTORY, CertificateFiles, CertificateSource};
use env::{Files, read_text};
use https::Roots;

/// Reads the CA certificates and returns them as concatenated PEM. Files without a certificate are ignored.
///
/// # Errors
///
/// Fails if a file cannot be read or a certificate is invalid.
pub(crate) fn read(files: &dyn Files, config: Option<&CertificateSource>) -> anyhow::Result<Vec<u8>> {
    let mut all = Vec::new();
    let Some(CertificateSource::Files(CertificateFiles::Directory(directory))) = config else { return Ok(all) };
    let directory = directory.join(AUTHORITIES_DIRECTORY);
    if !files.exists(&directory).with_context(|| format!("cannot read {directory:?}"))? {
        return Ok(all);
    }
    let mut names = files.list(&directory).with_context(|| format!("cannot read {directory:?}"))?;
    names.sort_unstable();
    // Skip names that start with a dot: mounted secrets duplicate all files in such directories.
    for path in names.iter().filter(|name| !name.starts_with('.')).map(|name| directory.join(name)) {
        let is_directory = files.list(&path).is_ok();
        if is_directory {
            continue;
        }
        let text = read_text(files, &path)?;
        if text.contains("BEGIN CERTIFICATE") {
            Roots::none().with(text.as_bytes()).with_context(|| format!("cannot use the CA certificate {path:?}"))?;
            all.extend_from_slice(text.trim_start_matches('\u{feff}').as_bytes());
            all.push(b'\n');
        }
    }
    Ok(all)
}

/// Returns the system's trusted CAs plus the `authorities` from [`read`].
pub(crate) async fn roots(env: &env::Env, authorities: &[u8]) -> anyhow::Result<https::Roots> {
    let roots = env.blocking(https::Roots::of_system).await;
    if authorities.is_empty() {
        Ok(roots)
    } else {
        roots.with(authorities).context("cannot use the CA certificates in --certs-dir")
    }
}

#[cfg(test)]
mod tests {
    use env::{Env, OpenMode};

    use super::*;

    #[test]
    fn certificates_count_and_nothing_else() {
        let (root, env) = (tempfile::tempdir().unwrap(), Env::real());
        let directory = root.path().join(AUTHORITIES_DIRECTORY);
        let write = |name: &str, text: &str| {
            let file = env.files.open(&directory.join(name), OpenMode::CreateOrOpen).unwrap();
            file.set_size(0).unwrap();
            file.write_all_at(&[text.as_bytes()], 0).unwrap();
        };
        let config = CertificateSource::Files(CertificateFiles::Directory(root.path().to_owned()));
        let read = || read(env.files.as_ref(), Some(&config));
        assert!(read().unwrap().is_empty());
        env.files.create_directories(&directory.join("..data")).unwrap();
        env.files.create_directories(&directory.join("old")).unwrap();
        write("note.txt", "of Ann");
        assert!(read().unwrap().is_empty());
        write("ca.crt", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n");
        assert!(format!("{:#}", read().unwrap_err()).contains("ca.crt"));
    }
}
