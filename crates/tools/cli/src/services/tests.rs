//! Tests of the resolution of endpoints and credentials.

use std::io::Write;

use super::*;

fn keys(name: &str) -> Keys {
    Keys { access_key: name.to_owned(), secret_key: format!("{name}-secret"), session_token: None }
}

/// Returns a client configuration with these variables and a home directory that contains these files.
fn client_config(home: &Path, files: &[(&str, &str)], variables: &[(&str, &str)]) -> ClientConfig {
    for (name, text) in files {
        let path = home.join(name);
        Env::real().files.create_directories(path.parent().unwrap()).unwrap();
        UserFiles.create_new(&path).unwrap().write_all(text.as_bytes()).unwrap();
    }
    let home = ("HOME", home.to_str().unwrap());
    let variables = variables.iter().copied().chain([home]);
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    ClientConfig { variables, ..ClientConfig::default() }
}

fn main_alias(client_config: ClientConfig) -> Result<Alias> {
    Services::new(&Env::real(), client_config).main_alias()
}

const PROFILES: [(&str, &str); 2] = [
    (".aws/credentials", "[default]\naws_access_key_id = D\naws_secret_access_key = D-secret\n"),
    (
        ".aws/config",
        "[profile far]\naws_access_key_id = F\naws_secret_access_key = F-secret\nregion = eu-west-1\n\
         endpoint_url = https://far.example\n",
    ),
];

#[test]
fn keys_come_from_where_the_endpoint_is_known_from() {
    let home = tempfile::tempdir().unwrap();
    let plain = client_config(home.path(), &PROFILES, &[]);
    let found = main_alias(plain.clone()).unwrap();
    assert_eq!((found.url.as_str(), found.keys), (OWN_SERVER, Some(keys("D"))));

    // On the server's machine, its own credentials take precedence over those of an Amazon account.
    let beside_server = ClientConfig { kept: Some(keys("K")), ..plain.clone() };
    assert_eq!(main_alias(beside_server.clone()).unwrap().keys, Some(keys("K")));

    let far = ClientConfig { profile: Some("far".to_owned()), ..beside_server.clone() };
    let found = main_alias(far).unwrap();
    assert_eq!((found.url.as_str(), found.keys), ("https://far.example", Some(keys("F"))));
    assert_eq!(found.region.as_deref(), Some("eu-west-1"));

    // The credentials of the local server are never used for another host.
    let empty = tempfile::tempdir().unwrap();
    let elsewhere = client_config(empty.path(), &[], &[("AWS_ENDPOINT_URL", "https://localhost.far.example")]);
    let elsewhere = ClientConfig { kept: Some(keys("K")), ..elsewhere };
    assert!(matches!(main_alias(elsewhere.clone()), Err(Error::NoCredentials { .. })));
    assert_eq!(main_alias(ClientConfig { is_anonymous: true, ..elsewhere }).unwrap().keys, None);

    let missing = ClientConfig { profile: Some("none".to_owned()), ..plain };
    assert!(main_alias(missing).unwrap_err().to_string().contains("no profile \"none\""));
}

#[test]
fn variables_count_before_profiles() {
    let home = tempfile::tempdir().unwrap();
    let variables = [
        ("AWS_ACCESS_KEY_ID", "V"),
        ("AWS_SECRET_ACCESS_KEY", "V-secret"),
        ("AWS_SESSION_TOKEN", "token"),
        ("AWS_ENDPOINT_URL", "http://127.0.0.1:9100"),
        ("AWS_ENDPOINT_URL_S3", ""),
        ("AWS_DEFAULT_REGION", "mars-1"),
    ];
    let found = main_alias(client_config(home.path(), &PROFILES, &variables)).unwrap();
    let expected = Keys { session_token: Some("token".to_owned()), ..keys("V") };
    let expected = Alias {
        url: variables[3].1.to_owned(),
        keys: Some(expected),
        region: Some("mars-1".to_owned()),
        profile: Some("default".to_owned()),
        ..Alias::default()
    };
    assert_eq!(found, expected);
}

#[test]
fn aliases_of_mc_are_understood() {
    let home = tempfile::tempdir().unwrap();
    let config = r#"{"version": "10", "aliases": {
        "old": {"url": "http://old.example:9000", "accessKey": "O", "secretKey": "O-secret", "api": "s3v4", "path": "auto"},
        "open": {"url": "https://open.example", "accessKey": "", "secretKey": "", "api": "S3v4", "path": "auto"}}}"#;
    let variables =
        [("MC_HOST_new", "https://N:N-sec/r@t:tok@new.example:1"), ("MC_HOST_open", "https://other.example")];
    let services = Services::new(&Env::real(), client_config(home.path(), &[(".mc/config.json", config)], &variables));
    let aliases = services.aliases().unwrap();
    assert_eq!(aliases.keys().collect::<Vec<_>>(), ["new", "old", "open"]);
    assert_eq!(aliases["old"].0.keys, Some(keys("O")));
    let new = &aliases["new"].0;
    assert_eq!(new.url, "https://new.example:1");
    let found = new.keys.as_ref().unwrap();
    assert_eq!((found.secret_key.as_str(), found.session_token.as_deref()), ("N-sec/r@t", Some("tok")));
    assert_eq!(aliases["open"].0.url, "https://other.example", "a variable takes precedence over a file");
    assert!(services.named("nobody").unwrap().is_none());
    services.named("old").unwrap().unwrap();
    for path in ["", ".", "old.txt"] {
        assert!(services.named(path).unwrap().is_none(), "{path:?} is the start of a path");
    }
}

#[test]
fn our_own_file_is_written_for_its_owner_and_read_as_editors_save_it() {
    let home = tempfile::tempdir().unwrap();
    let services = Services::new(&Env::real(), client_config(home.path(), &[], &[]));
    let file = services.alias_file();
    let alias = Alias {
        url: "https://a.example".to_owned(),
        keys: Some(keys("A")),
        region: Some("r-1".to_owned()),
        ..Alias::default()
    };
    let aliases = BTreeMap::from([("a".to_owned(), alias)]);
    file.write(&Env::real(), aliases.clone()).unwrap();
    assert_eq!(file.read().unwrap(), aliases);
    let opened = UserFiles.open(&file.path).unwrap();
    let mode = std::os::unix::fs::PermissionsExt::mode(&opened.metadata().unwrap().permissions());
    assert_eq!(mode & 0o777, 0o600);

    let mut text = String::new();
    UserFiles.open(&file.path).unwrap().read_to_string(&mut text).unwrap();
    let edited = UserFiles.create_or_open(&file.path).unwrap();
    let saved = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    (&edited).write_all(saved.as_bytes()).unwrap();
    assert_eq!(file.read().unwrap(), aliases);
    let half = format!("{saved}[b]\r\nurl = \"https://b.example\"\r\nsecret_key = \"alone\"\r\n");
    edited.set_len(0).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&edited, half.as_bytes(), 0).unwrap();
    let message = file.read().unwrap_err().to_string();
    assert!(message.ends_with("b has a secret key without an access key"), "{message}");
    std::os::unix::fs::FileExt::write_all_at(&edited, saved.as_bytes(), 0).unwrap();
    edited.set_len(saved.len() as u64).unwrap();
    (&edited).write_all(b"secret_key = 'in the wrong place\n").unwrap();
    let message = file.read().unwrap_err().to_string();
    assert!(message.contains("line 6") && !message.contains("in the wrong"), "{message}");
}
