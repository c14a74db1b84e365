//! Builds the client settings from a properties file, from the files of a Strimzi `KafkaUser` Secret, or from both.

use std::path::{Path, PathBuf};

use rdkafka::ClientConfig;

use crate::sink::SinkError;
use crate::tls::{self, TlsFiles};

/// The login of a Java client, which librdkafka does not accept. Strimzi stores it in a file of this name.
const JAAS: &str = "sasl.jaas.config";

/// Where the settings come from.
#[derive(Clone, Debug, Default)]
pub struct KafkaSettings {
    /// A file of librdkafka properties. They take precedence over everything else.
    pub properties: Option<PathBuf>,
    /// The brokers. With them, the security protocol follows from the credentials and certificates that exist.
    pub bootstrap_servers: Option<String>,
    /// A directory with the keys of a `KafkaUser` Secret: `sasl.jaas.config`, or `user.crt` and `user.key`.
    pub user: Option<PathBuf>,
    /// The private CA and the client certificate.
    pub files: TlsFiles,
}

impl KafkaSettings {
    /// Reads the files.
    pub(super) fn config(&self) -> Result<ClientConfig, SinkError> {
        let mut config = ClientConfig::new();
        config.set("client.id", "bizra-projection");

        let identity = self.identity();
        if let Some(servers) = &self.bootstrap_servers {
            self.set_brokers(&mut config, servers, identity.is_some())?;
        }
        if let Some((certificate, key)) = identity {
            config.set("ssl.certificate.location", certificate.to_string_lossy());
            config.set("ssl.key.location", key.to_string_lossy());
        }

        let requires_properties = self.bootstrap_servers.is_none();
        if let Some(path) = self.properties.as_ref().filter(|path| requires_properties || path.exists()) {
            set_properties(&mut config, path)?;
        }

        let has_ca = config.get("ssl.ca.location").or(config.get("ssl.ca.pem")).is_some();
        if !has_ca {
            // By default, librdkafka looks for the system's CAs at the path of the machine that built it.
            match self.files.ca() {
                Some(_) => config.set("ssl.ca.pem", self.files.roots_pem()?),
                None => config.set("ssl.ca.location", "probe"),
            };
        }
        Ok(config)
    }

    /// The client certificate and its key. Those of the user's Secret apply only with `bootstrap_servers`.
    fn identity(&self) -> Option<(PathBuf, PathBuf)> {
        let identity = self.files.identity.clone();
        if self.bootstrap_servers.is_none() {
            return identity;
        }
        identity.or_else(|| self.user_file("user.crt").zip(self.user_file("user.key")))
    }

    /// A file of the user's Secret, if it exists.
    fn user_file(&self, name: &str) -> Option<PathBuf> {
        Some(self.user.as_ref()?.join(name)).filter(|file| file.exists())
    }

    /// Sets the brokers, the login, and the security protocol that follows from the credentials.
    fn set_brokers(&self, config: &mut ClientConfig, servers: &str, has_identity: bool) -> Result<(), SinkError> {
        let login = self.user_file(JAAS).as_deref().map(tls::read).transpose()?;
        let is_tls = self.files.has_files() || has_identity || servers.to_uppercase().contains("SSL://");
        let protocol = match (login.is_some(), is_tls) {
            (false, false) => "plaintext",
            (false, true) => "ssl",
            (true, false) => "sasl_plaintext",
            (true, true) => "sasl_ssl",
        };

        let addresses: Vec<&str> = servers.split(',').filter_map(|server| server.rsplit("://").next()).collect();
        config.set("bootstrap.servers", addresses.join(",")).set("security.protocol", protocol);
        if let Some(login) = login {
            set_login(config, &login)?;
        }
        Ok(())
    }
}

/// Applies a properties file.
fn set_properties(config: &mut ClientConfig, path: &Path) -> Result<(), SinkError> {
    let wrong = |what: &str| SinkError::Refused(format!("{}: {what}", path.display()));
    let text = tls::read(path)?;
    let properties = read_properties(&text).map_err(|error| wrong(&error))?;

    // Logins come first, so that the file's other properties override what they imply.
    let (logins, others): (Vec<_>, Vec<_>) = properties.into_iter().partition(|(name, _)| *name == JAAS);
    for (_, login) in logins {
        set_login(config, login)?;
    }
    for (name, value) in others {
        config.set(if name == "sasl.mechanisms" { "sasl.mechanism" } else { name }, value);
    }

    if config.get("bootstrap.servers").is_none() {
        return Err(wrong("`bootstrap.servers` is not set; for example, add `bootstrap.servers=kafka-0:9092`"));
    }
    Ok(())
}

/// Translates a login such as `ScramLoginModule required username="name" password="secret";`.
fn set_login(config: &mut ClientConfig, login: &str) -> Result<(), SinkError> {
    let Some((user, password)) = quoted(login, "username").zip(quoted(login, "password")) else {
        return Err(SinkError::Refused(format!("{JAAS} has no username and password; use SCRAM, PLAIN or mutual TLS")));
    };
    let mechanism = if login.contains("PlainLoginModule") { "PLAIN" } else { "SCRAM-SHA-512" };
    config.set("sasl.mechanism", mechanism).set("sasl.username", user).set("sasl.password", password);
    Ok(())
}

/// The value of an option of a login. It is in quotes, within which a backslash escapes a character.
fn quoted(login: &str, option: &str) -> Option<String> {
    let mut characters = login.split_once(&format!(" {option}="))?.1.chars();
    let quote = characters.next()?;
    let mut value = String::new();
    loop {
        match characters.next()? {
            '\\' => value.push(characters.next()?),
            character if character == quote => return Some(value),
            character => value.push(character),
        }
    }
}

/// Parses Kafka client settings in the format of `client.properties`.
fn read_properties(text: &str) -> Result<Vec<(&str, &str)>, String> {
    let lines = text.lines().map(str::trim);
    let settings = lines.filter(|line| !line.is_empty() && !line.starts_with(['#', '!']));
    settings.map(read_property).collect()
}

fn read_property(line: &str) -> Result<(&str, &str), String> {
    let Some((name, value)) = line.split_once('=') else {
        // Do not repeat the line: it may be part of a password.
        return Err(format!("a line with {} characters has no `=`; write `name=value`", line.chars().count()));
    };
    Ok((name.trim(), value.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn properties_have_comments_and_spaces() {
        let text = "# brokers\r\nbootstrap.servers = kafka-0:9092,kafka-1:9092\r\n\r\n! sasl\nsasl.password=a=b \n";
        let read = read_properties(text);
        assert_eq!(read, Ok(vec![("bootstrap.servers", "kafka-0:9092,kafka-1:9092"), ("sasl.password", "a=b")]));
        assert!(read_properties("secret").is_err_and(|error| !error.contains("secret")));
    }

    #[test]
    fn the_login_of_a_java_client_is_translated() {
        let mut config = ClientConfig::new();
        let login =
            r#"org.apache.kafka.common.security.plain.PlainLoginModule required username='a' password="b\" c";"#;
        assert!(set_login(&mut config, login).is_ok());
        let found = ["sasl.mechanism", "sasl.username", "sasl.password"].map(|name| config.get(name));
        assert_eq!(found, [Some("PLAIN"), Some("a"), Some("b\" c")]);
        assert!(set_login(&mut config, "OAuthBearerLoginModule required;").is_err());
    }
}
