//! The Redis sink. It maintains a hash with one field for each object, or a list of events. Both use MinIO's format.

use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, RedisConnectionInfo};
use s3_wire::timestamp::iso_8601;

use super::{Attempt, FORMAT, Kind, Pending, Sink};
use crate::dial::{Dialer, Driver};
use crate::message::{Message, Row};
use crate::target::Target;

pub(super) const KIND: Kind = Kind {
    name: "redis",
    schemes: [("redis", 6379), ("rediss", 6379)],
    form: "redis://USER:PASSWORD@HOST/NUMBER?key=KEY",
    parameters: Some(&[("key", &[]), FORMAT]),
    is_complete: |target| {
        !target.parameter("key").is_empty() && (target.path.is_empty() || target.path.parse::<u16>().is_ok())
    },
    connect: |dialer, target| Box::pin(connect(dialer, target)),
};

struct Redis {
    connection: MultiplexedConnection,
    key: String,
    is_log: bool,
    _driver: Driver,
}

async fn connect(dialer: &Dialer, target: &Target) -> Attempt<Box<dyn Sink>> {
    let mut login = RedisConnectionInfo::default().set_db(target.path.parse().unwrap_or(0));
    if !target.user.is_empty() {
        login = login.set_username(&target.user);
    }
    if !target.password.is_empty() {
        login = login.set_password(&target.password);
    }
    let (stream, config) = (dialer.connect(target).await?, AsyncConnectionConfig::new().set_response_timeout(None));
    let (connection, driver) = MultiplexedConnection::new_with_config(&login, stream, config).await?;
    let (key, is_log) = (target.parameter("key"), target.is_log());
    let mut sink = Redis { connection, key, is_log, _driver: dialer.drive(driver) };
    // Check the type of the Redis key: the length query fails if the key holds a value of another type.
    redis::cmd(if is_log { "LLEN" } else { "HLEN" }).arg(&sink.key).exec_async(&mut sink.connection).await?;
    Ok(Box::new(sink))
}

impl Sink for Redis {
    fn send<'a>(&'a mut self, messages: &'a [Message]) -> Pending<'a, ()> {
        Box::pin(async move {
            let mut commands = redis::pipe();
            for Message { key, time, record, row, .. } in messages {
                let entry = || format!(r#"[{{"Event":[{record}],"EventTime":"{}"}}]"#, iso_8601(*time));
                match row {
                    _ if self.is_log => commands.rpush(&self.key, entry()),
                    Row::Set(value) => commands.hset(&self.key, key, value),
                    Row::Remove => commands.hdel(&self.key, key),
                    Row::Keep => continue,
                };
            }
            if !commands.is_empty() {
                commands.atomic().exec_async(&mut self.connection).await?;
            }
            Ok(())
        })
    }
}
