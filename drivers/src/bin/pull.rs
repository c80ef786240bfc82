//! Prints a manifest or a blob of a registry: `ordeal-pull IMAGE manifest|blob [DIGEST]`.
//!
//! It is a program of its own, so that the harness needs no TLS and never sees a password.

use std::io::Write as _;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;
use std::{env, fs};

use docker_credential::{CredentialRetrievalError, DockerCredential};
use futures_util::StreamExt as _;
use oci_client::client::{Certificate, CertificateEncoding, ClientConfig, ClientProtocol};
use oci_client::errors::{DigestError, OciDistributionError as Error, OciErrorCode};
use oci_client::secrets::RegistryAuth;
use oci_client::{Client, Reference, RegistryOperation, manifest};
use reqwest::Url;
use reqwest::header::WWW_AUTHENTICATE;

const DAMAGED: u8 = 65;
const MISSING: u8 = 66;
const UNAVAILABLE: u8 = 69;
/// Longest silence of a registry.
const PATIENCE: Duration = Duration::from_secs(30);
const MANIFESTS: [&str; 4] = [
    manifest::OCI_IMAGE_INDEX_MEDIA_TYPE,
    manifest::OCI_IMAGE_MEDIA_TYPE,
    manifest::IMAGE_MANIFEST_LIST_MEDIA_TYPE,
    manifest::IMAGE_MANIFEST_MEDIA_TYPE,
];

/// The error says why there is no login, and never quotes Docker's file or a helper.
type Login = Result<RegistryAuth, String>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    // The other provider, aws-lc, takes minutes to build.
    #[allow(deprecated)]
    let _ = rustls::crypto::ring::default_provider().install_default();
    let Err((code, text)) = run(&env::args().collect::<Vec<_>>()).await else {
        return ExitCode::SUCCESS;
    };
    eprintln!("{}", text.chars().take(600).collect::<String>());
    code.into()
}

async fn run(words: &[String]) -> Result<(), (u8, String)> {
    let [_, image, kind, digest @ ..] = words else {
        return Err((64, "usage: ordeal-pull IMAGE manifest|blob [DIGEST]".into()));
    };
    let malformed = |error| {
        (
            DAMAGED,
            format!("its name is malformed ({error}): write REGISTRY/NAME:TAG"),
        )
    };
    let mut image: Reference = image.parse().map_err(malformed)?;
    if let [digest] = digest {
        image = image.clone_with_digest(digest.clone());
    }
    let mut login = login(image.registry());
    let printed = print(&image, kind == "blob", &mut login).await;
    printed.map_err(|error| explain(&error, image.registry(), login.err()))
}

async fn print(image: &Reference, is_blob: bool, login: &mut Login) -> Result<(), Error> {
    let (protocol, services) = match token_services(image, "https").await {
        // Like Docker, allow plain HTTP on this machine. rustls takes such an answer for a corrupt message.
        Err(error)
            if is_loopback(image.registry()) && cause(&error).contains("corrupt message") =>
        {
            (ClientProtocol::Http, token_services(image, "http").await?)
        }
        services => (ClientProtocol::Https, services?),
    };
    if let Some(service) = services.iter().find(|it| !is_trusted(it, image, &protocol)) {
        let origin = service.origin().ascii_serialization();
        *login = Err(format!(
            "its token service {origin} is in another domain or lacks TLS, so only `docker pull` sends a login there"
        ));
    }

    // A public image needs no login, so a broken one matters only after a refusal.
    let auth = login.as_ref().unwrap_or(&RegistryAuth::Anonymous);
    let client = connect(image, auth, protocol).await?;
    let mut output = std::io::stdout();
    if is_blob {
        let mut blob = client
            .pull_blob_stream(image, image.digest().unwrap_or_default())
            .await?;
        while let Some(bytes) = blob.next().await {
            output.write_all(&bytes?)?;
        }
    } else {
        output.write_all(&client.pull_manifest_raw(image, auth, &MANIFESTS).await?.0)?;
    }
    Ok(output.flush()?)
}

/// Returns the addresses at which the registry wants its clients to exchange their login for a token.
async fn token_services(image: &Reference, scheme: &str) -> Result<Vec<Url>, Error> {
    let authorities = authorities(image.registry()).into_iter();
    let authorities = authorities.flat_map(|it| reqwest::Certificate::from_pem(&it.data));
    let client = reqwest::Client::builder().tls_certs_merge(authorities);

    let url = format!("{scheme}://{}/v2/", image.resolve_registry());
    let reply = client.timeout(PATIENCE).build()?.get(url).send().await?;

    // Any URL of the challenge counts, however its `realm` is spelled.
    let challenge = reply.headers().get(WWW_AUTHENTICATE);
    let challenge = challenge.map_or(Ok(""), |header| header.to_str())?;
    let urls = challenge.split('"').flat_map(Url::parse);
    Ok(urls.filter(Url::has_host).collect())
}

/// Returns true if a token service may get the login. It must have TLS if the registry has, and be on the registry's host or in
/// the domain above that host, as `auth.docker.io` and `gitlab.com` are.
fn is_trusted(service: &Url, image: &Reference, protocol: &ClientProtocol) -> bool {
    let host = image
        .resolve_registry()
        .split(':')
        .next()
        .unwrap_or_default();
    let above = host
        .split_once('.')
        .filter(|(_, above)| above.contains('.'));
    let domain = above.map_or(host, |(_, above)| above);

    let is_in_domain = |name: &str| name == domain || name.ends_with(&format!(".{domain}"));
    let is_near = service.host_str() == Some(host) || service.domain().is_some_and(is_in_domain);
    is_near && (service.scheme() == "https" || *protocol == ClientProtocol::Http)
}

async fn connect(
    image: &Reference,
    auth: &RegistryAuth,
    protocol: ClientProtocol,
) -> Result<Client, Error> {
    let client = Client::try_from(ClientConfig {
        protocol,
        extra_root_certificates: authorities(image.registry()),
        connect_timeout: Some(PATIENCE),
        read_timeout: Some(PATIENCE),
        ..ClientConfig::default()
    })?;
    client.auth(image, auth, RegistryOperation::Pull).await?;
    Ok(client)
}

fn is_loopback(registry: &str) -> bool {
    let host = registry.split(':').next().unwrap_or_default();
    host == "localhost" || host.parse().is_ok_and(|host: IpAddr| host.is_loopback())
}

fn docker_directory() -> PathBuf {
    let usual = || env::home_dir().unwrap_or_default().join(".docker");
    env::var_os("DOCKER_CONFIG").map_or_else(usual, PathBuf::from)
}

/// Reads the certificates that Docker trusts for this registry.
fn authorities(registry: &str) -> Vec<Certificate> {
    let places = ["/etc/docker".into(), docker_directory()];
    let directories = places
        .iter()
        .flat_map(|place| place.join("certs.d").join(registry).read_dir());
    let paths = directories.flatten().flatten().map(|file| file.path());
    (paths
        .filter(|path| path.extension() == Some("crt".as_ref()))
        .flat_map(fs::read))
    .map(|data| Certificate {
        encoding: CertificateEncoding::Pem,
        data,
    })
    .collect()
}

/// Finds the user's login.
fn login(registry: &str) -> Login {
    // Credential helpers know Docker Hub by this name.
    let server = if registry == "docker.io" {
        "https://index.docker.io/v1/"
    } else {
        registry
    };
    let path: &Path = &docker_directory().join("config.json");
    let text = fs::read(path).unwrap_or("{}".into());
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&text);
    let found = docker_credential::get_credential_from_reader(text, server);
    let problem = match found {
        Ok(DockerCredential::UsernamePassword(user, password)) => {
            return Ok(RegistryAuth::Basic(user, password));
        }
        Ok(DockerCredential::IdentityToken(_)) => {
            "has an identity token, which only `docker pull` can use"
        }
        Err(CredentialRetrievalError::ConfigReadError) => "is no JSON in UTF-8",
        Err(_) => "provides none",
    };
    Err(format!("{} {problem}", path.display()))
}

fn cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), cause)
}

fn explain(error: &Error, registry: &str, no_login: Option<String>) -> (u8, String) {
    use OciErrorCode::{BlobUnknown, Denied, ManifestUnknown, NameUnknown, NotFound, Unauthorized};
    let refused = || {
        let how = no_login.map_or("refused the login".into(), |why| {
            format!("wants a login, but {why}")
        });
        // Many registries answer so for an image that does not exist.
        (
            UNAVAILABLE,
            format!("{registry} {how}: check the image's name, and run `docker login {registry}`"),
        )
    };
    let missing = || {
        (
            MISSING,
            format!("neither Docker, Podman nor {registry} has it: check its name and tag"),
        )
    };
    // A registry redirects to a signed URL of its storage, and the text of the storage's error may repeat the signature.
    let cause = match error {
        Error::ServerError { code, .. } => format!("status {code}"),
        Error::RegistryError { envelope, .. } => envelope.to_string(),
        _ => cause(error),
    };
    let cause = cause.split('?').next().unwrap_or_default();
    let damaged = || {
        (
            DAMAGED,
            format!("{registry} sent data with a wrong digest ({cause}): push the image again"),
        )
    };
    let failed = || {
        (
            UNAVAILABLE,
            format!("the pull from {registry} failed ({cause}): try again, or name an archive"),
        )
    };
    match error {
        Error::AuthenticationFailure(_)
        | Error::UnauthorizedError { .. }
        | Error::ServerError { code: 403, .. } => refused(),
        Error::ServerError { code: 404, .. } => missing(),
        Error::RegistryError { envelope, .. } => match envelope.errors.first().map(|one| &one.code)
        {
            Some(Denied | Unauthorized) => refused(),
            Some(BlobUnknown | ManifestUnknown | NameUnknown | NotFound) => missing(),
            _ => failed(),
        },
        Error::DigestError(_) => damaged(),
        Error::IoError(error)
            if error
                .get_ref()
                .is_some_and(|inner| inner.is::<DigestError>()) =>
        {
            damaged()
        }
        _ if cause.contains("certificate") => {
            let place = format!("/etc/docker/certs.d/{registry}/ca.crt");
            (
                UNAVAILABLE,
                format!(
                    "{registry} is not trusted ({cause}): put its authority's certificate at {place}"
                ),
            )
        }
        _ => failed(),
    }
}

#[test]
fn a_token_service_needs_tls_and_the_domain_of_its_registry() {
    for (image, service, expected) in [
        ("postgres", "https://auth.docker.io/token", true),
        (
            "registry.gitlab.com/db",
            "https://gitlab.com/jwt/auth",
            true,
        ),
        ("ghcr.io/db", "https://ghcr.io/token", true),
        ("ghcr.io/db", "http://ghcr.io/token", false),
        ("ghcr.io/db", "https://other.io/token", false),
        ("registry.example.com/db", "https://notexample.com/", false),
        ("127.0.0.1:5000/db", "https://128.0.0.1/", false),
    ] {
        let url = service.parse().unwrap();
        let found = is_trusted(&url, &image.parse().unwrap(), &ClientProtocol::Https);
        assert_eq!(found, expected, "{service}");
    }
}
