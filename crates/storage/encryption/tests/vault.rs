//! Tests [`Vault`] against a mock of the transit engine.

#![expect(clippy::unwrap_used, reason = "a test fails where it panics")]

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use encryption::{DataKey, Error, KeyName, KeyService, Vault, VaultConfig};
use env::{Env, Listener, OpenMode, SimFiles, Stream};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const TOKEN: &str = "s.token";
/// A valid token that has no permission for any key.
const POWERLESS: &str = "s.powerless";
/// A token that the server reports as invalid, as Vault does since 1.17.
const REVOKED: &str = "s.revoked";
const TOKEN_FILE: &str = "/token";

async fn listen(env: &Env) -> (Box<dyn Listener>, SocketAddr) {
    let listener = env.net.listen("127.0.0.1:0".to_owned()).await.unwrap();
    let address = listener.local_address().unwrap();
    (listener, address)
}

/// Serves one request on each connection that `listener` accepts.
fn serve(env: &Env, mut listener: Box<dyn Listener>) -> env::Task {
    env.spawn.task(
        "vault",
        Box::pin(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                respond_once(&mut stream).await;
            }
        }),
    )
}

async fn respond_once(stream: &mut Box<dyn Stream>) {
    let mut received = Vec::new();
    let (head, body) = loop {
        let mut chunk = [0; 4096];
        let count = stream.read(&mut chunk).await.unwrap();
        if count == 0 {
            return;
        }
        received.extend_from_slice(&chunk[..count]);
        let text = String::from_utf8(received.clone()).unwrap();
        let Some((head, body)) = text.split_once("\r\n\r\n") else { continue };
        let size =
            head.lines().find_map(|line| line.to_lowercase().strip_prefix("content-length: ").map(str::to_owned));
        if body.len() == size.map_or(0, |size| size.parse::<usize>().unwrap()) {
            break (head.to_owned(), body.to_owned());
        }
    };
    let (status, response) = respond(&head, &serde_json::from_str(&body).unwrap_or_default());
    let response = response.to_string();
    let text = format!("HTTP/1.1 {status} x\r\ncontent-length: {}\r\n\r\n{response}", response.len());
    stream.write_all(text.as_bytes()).await.unwrap();
}

/// Simulates encryption by concatenating key, context and plaintext. The client treats the result as opaque.
fn respond(head: &str, request: &Value) -> (u16, Value) {
    let path = head.split(' ').nth(1).unwrap();
    let has_token =
        |token: &str| head.lines().any(|line| line.eq_ignore_ascii_case(&format!("x-vault-token: {token}")));
    match path {
        _ if has_token(REVOKED) => return (403, json!({"errors": ["permission denied", "invalid token"]})),
        "/v1/auth/token/lookup-self" if has_token(POWERLESS) => return (200, json!({"data": {}})),
        _ if !has_token(TOKEN) => return (403, json!({"errors": ["permission denied"]})),
        _ => {}
    }
    let text = |name: &str| request[name].as_str().unwrap().to_owned();
    let Some((verb, key)) = path.strip_prefix("/v1/transit/").and_then(|path| path.split_once('/')) else {
        return (404, json!({"errors": []}));
    };
    match (verb, key) {
        (_, "missing") => (400, json!({"errors": ["encryption key not found"]})),
        (_, "sealed") => (503, json!({"errors": ["Vault is sealed"]})),
        ("encrypt", key) => {
            let inside = format!("{key} {} {}", text("associated_data"), text("plaintext"));
            (200, json!({"data": {"ciphertext": format!("vault:v1:{}", STANDARD.encode(inside))}}))
        }
        ("decrypt", key) => {
            let inside = text("ciphertext").strip_prefix("vault:v1:").and_then(|text| STANDARD.decode(text).ok());
            let inside = inside.and_then(|inside| String::from_utf8(inside).ok()).unwrap_or_default();
            match inside.strip_prefix(&format!("{key} {} ", text("associated_data"))) {
                Some(plaintext) => (200, json!({"data": {"plaintext": plaintext}})),
                None => (400, json!({"errors": ["invalid ciphertext: unable to decrypt"]})),
            }
        }
        _ => (405, json!({"errors": ["unsupported operation"]})),
    }
}

/// Returns the real environment, but with a simulated file system.
fn machine() -> Env {
    Env { files: Arc::new(SimFiles::new(1)), ..Env::real() }
}

fn write_token(env: &Env, token: &str) {
    let file = env.files.open(Path::new(TOKEN_FILE), OpenMode::CreateOrOpen).unwrap();
    file.set_size(0).unwrap();
    file.write_all_at(&[token.as_bytes(), b"\n"], 0).unwrap();
}

fn config(address: &str) -> VaultConfig {
    VaultConfig {
        address: address.to_owned(),
        mount: "transit".to_owned(),
        token_file: TOKEN_FILE.into(),
        authorities: None,
    }
}

fn vault(env: &Env, address: SocketAddr, token: &str) -> Vault {
    write_token(env, token);
    Vault::new(env, config(&format!("http://{address}/"))).unwrap()
}

fn name(text: &str) -> KeyName {
    KeyName::parse(text).unwrap()
}

#[tokio::test]
async fn keys_come_back_for_their_key_and_context_only() {
    let env = machine();
    let (listener, address) = listen(&env).await;
    let _server = serve(&env, listener);
    let vault = vault(&env, address, TOKEN);
    let key = DataKey::generate(env.entropy.as_ref());
    let wrapped = vault.wrap(&name("testkey-1"), &key, b"bucket 7").await.unwrap();
    let unwrapped = vault.unwrap(&name("testkey-1"), &wrapped, b"bucket 7").await.unwrap();
    assert_eq!(unwrapped.expose(), key.expose());
    let wrong = vault.unwrap(&name("testkey-1"), &wrapped, b"bucket 8").await.unwrap_err();
    assert_eq!(wrong, Error::Damaged { what: "a wrapped key" });
    assert!(vault.unwrap(&name("testkey-2"), &wrapped, b"bucket 7").await.is_err());
}

#[tokio::test]
async fn refusals_become_what_the_caller_must_do() {
    let env = machine();
    let (listener, address) = listen(&env).await;
    let _server = serve(&env, listener);
    let key = DataKey::generate(env.entropy.as_ref());
    let wrap = async |token: &str, key_name: &str| {
        let vault = vault(&env, address, token);
        vault.wrap(&name(key_name), &key, b"").await.unwrap_err()
    };
    assert_eq!(wrap(TOKEN, "missing").await, Error::NoSuchKey { name: "missing".to_owned() });
    assert_eq!(wrap(POWERLESS, "testkey-1").await, Error::KeyRefused { name: "testkey-1".to_owned() });
    for (token, key, reason) in [(TOKEN, "sealed", "sealed"), ("s.old", "a", "expired"), (REVOKED, "a", "expired")] {
        let error = wrap(token, key).await;
        assert!(matches!(&error, Error::ServiceUnavailable { reason: said } if said.contains(reason)), "{error}");
    }
}

#[tokio::test]
async fn a_renewed_token_is_used_at_once() {
    let env = machine();
    let (listener, address) = listen(&env).await;
    let _server = serve(&env, listener);
    let key = DataKey::generate(env.entropy.as_ref());
    let vault = vault(&env, address, "s.old");
    assert!(vault.wrap(&name("a"), &key, b"").await.is_err());
    write_token(&env, TOKEN);
    vault.wrap(&name("a"), &key, b"").await.unwrap();
    // The process that renews the token may delete the file first, or write it in two steps.
    write_token(&env, "");
    vault.wrap(&name("a"), &key, b"").await.unwrap();
    env.files.remove(Path::new(TOKEN_FILE)).unwrap();
    vault.wrap(&name("a"), &key, b"").await.unwrap();
}

#[tokio::test]
async fn nobody_there_is_unavailable() {
    let env = machine();
    let (listener, address) = listen(&env).await;
    drop(listener);
    let key = DataKey::generate(env.entropy.as_ref());
    let error = vault(&env, address, TOKEN).wrap(&name("a"), &key, b"").await.unwrap_err();
    assert!(matches!(error, Error::ServiceUnavailable { .. }));
}

#[test]
fn settings_that_cannot_work_are_refused() {
    let env = machine();
    for (address, token, reason) in [
        ("vault:8200", TOKEN, "must start with https:// or http://"),
        ("http://vault", TOKEN, "HOST:PORT"),
        ("http://:8200", TOKEN, "HOST:PORT"),
        ("http://vault:8200/v1", TOKEN, "HOST:PORT"),
        ("http://vault:8200", "", "token"),
        ("http://vault:8200", "two words", "token"),
        ("https://vault:8200", TOKEN, "certificate"),
    ] {
        write_token(&env, token);
        let error = Vault::new(&env, config(address)).map(|_| ()).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}
