"""Real brokers and databases on loopback, each read by a client of its own. A test is skipped where one is not installed.

Debian has redis-server, postgresql, nats-server, mosquitto and rabbitmq-server. RabbitMQ needs `pika` too. Kafka needs `kafka-python`
and its jars in the directory STONECROP_TEST_KAFKA; Elasticsearch is unpacked in STONECROP_TEST_ELASTICSEARCH.
"""

import base64
import contextlib
import glob
import json
import os
import shutil
import signal
import socket
import subprocess

import pytest

from support.receiver import HTTP
from support.stonecrop import free_port, wait_until
from support.tls import issue

PASSWORD, LOGIN = "hush/hush", "ann:hush%2Fhush"
# Some refuse to run as root.
USER = "nobody" if os.geteuid() == 0 else None


def program(name):
    path = os.pathsep.join([*glob.glob("/usr/lib/postgresql/*/bin"), "/usr/lib/rabbitmq/bin", "/usr/sbin", os.environ["PATH"]])
    return shutil.which(name, path=path) or pytest.skip(f"{name} is not installed")


def unpacked(variable):
    return os.environ.get(variable) or pytest.skip(f"{variable} is not set")


class Broker:
    """`prepare` sets `command`, `url` (with TLS) and `plain_url`. `messages` reads what `url` has got; in a database
    `rows` reads the objects that `plain_url` keeps."""

    rows = None
    stop_signal = signal.SIGKILL

    def __init__(self, folder):
        self.folder, self.port, self.tls_port, self.process = folder, free_port(), free_port(), None
        self.plain, self.secure = f"{LOGIN}@127.0.0.1:{self.port}", f"{LOGIN}@localhost:{self.tls_port}"
        self.certificate, self.key = issue(folder, "broker"), folder / "private.key"
        self.options = {"cwd": folder, "user": USER, "env": os.environ | {"HOME": str(folder), "PGPASSWORD": PASSWORD}}
        for path in [folder, self.key] if USER else []:
            shutil.chown(path, USER)
        self.prepare()

    def file(self, name, *lines):
        (self.folder / name).write_text("\n".join(lines) + "\n")
        return self.folder / name

    def run(self, name, *words, check=True):
        return subprocess.run([program(name), *map(str, words)], check=check, stdout=subprocess.PIPE, text=True, **self.options).stdout

    def start(self):
        self.process = subprocess.Popen([*map(str, self.command)], start_new_session=True, **self.options)
        wait_until(lambda: self.process.poll() is not None or self.listens(), what="the broker")
        assert self.process.poll() is None

    def listens(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def subscribe(self):
        """Has messages kept from now on."""

    def restart_with(self, name, setting):
        self.kill()
        wait_until(lambda: not self.listens(), what="the end of the broker")
        self.file(name, (self.folder / name).read_text(), setting)
        self.start()
        self.subscribe()

    def kill(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, self.stop_signal)
        self.process.wait()


class Redis(Broker):
    def prepare(self):
        self.url, self.plain_url = f"rediss://{self.secure}/2?key=log&format=access", f"redis://{self.plain}/2?key=objects"
        tls = [f"tls-port {self.tls_port}", f"tls-cert-file {self.certificate}", f"tls-key-file {self.key}", "tls-auth-clients no"]
        settings = ["bind 127.0.0.1", f"port {self.port}", "appendonly yes", "appendfsync always", f"user ann on >{PASSWORD} ~* +@all"]
        self.command = [program("redis-server"), self.file("redis.conf", *settings, *tls)]

    def ask(self, *words):
        return [json.loads(line) for line in self.run("redis-cli", "-p", self.port, "-n", 2, *words).splitlines()]

    def messages(self):
        return [{"Records": entry["Event"]} for [entry] in self.ask("LRANGE", "log", 0, -1)]

    def rows(self):
        return self.ask("HVALS", "objects")


class Postgresql(Broker):
    # Its way to crash with all its processes.
    stop_signal = signal.SIGQUIT

    def prepare(self):
        self.url = f"postgresql+tls://{self.plain}/postgres?table=public.log&format=access"
        self.plain_url = f"postgresql://{self.plain}/postgres?table=objects"
        self.run("initdb", "-N", "-E", "UTF8", "-U", "ann", "-A", "scram-sha-256", "--pwfile", self.file("password", PASSWORD), "data")
        tls = ["--ssl=on", f"--ssl_cert_file={self.certificate}", f"--ssl_key_file={self.key}"]
        self.command = [program("postgres"), "-D", "data", "-F", "-h", "127.0.0.1", "-p", self.port, "-k", "", *tls]

    def ask(self, query):
        return [json.loads(line) for line in self.run("psql", "-Atc", query, f"postgresql://{self.plain}/postgres").splitlines()]

    def messages(self):
        return self.ask("SELECT event_data FROM log")

    def rows(self):
        return self.ask("SELECT value FROM objects")


class Nats(Broker):
    def prepare(self):
        self.url, self.plain_url = f"nats+tls://{LOGIN}@localhost:{self.port}/events?jetstream=on", f"nats://{self.plain}/events"
        tls = [f'tls {{cert_file: "{self.certificate}", key_file: "{self.key}"}}', "allow_non_tls: true"]
        settings = [f"listen: 127.0.0.1:{self.port}", 'jetstream {store_dir: "data"}', f'authorization {{user: ann, password: "{PASSWORD}"}}']
        self.command = [program("nats-server"), "-c", self.file("nats.conf", *settings, *tls)]

    def ask(self, what, **request):
        login, request = json.dumps({"user": "ann", "pass": PASSWORD}), json.dumps(request)
        with socket.create_connection(("127.0.0.1", self.port), 60) as connection, connection.makefile() as lines:
            connection.sendall(f"CONNECT {login}\r\nSUB r 1\r\nPUB $JS.API.STREAM.{what}.events r {len(request)}\r\n{request}\r\n".encode())
            return json.loads(next(line for line in lines if line.startswith("{")))

    def subscribe(self):
        self.ask("CREATE", name="events", subjects=["events"])

    def messages(self):
        numbers = range(1, self.ask("INFO")["state"]["last_seq"] + 1)
        return [json.loads(base64.b64decode(self.ask("MSG.GET", seq=number)["message"]["data"])) for number in numbers]

    def limit_size(self, size):
        assert "error" not in self.ask("UPDATE", name="events", subjects=["events"], max_msg_size=size)
        self.plain_url += "?jetstream=on"


class Mqtt(Broker):
    # It saves what it has confirmed only when it stops.
    stop_signal = signal.SIGTERM

    def prepare(self):
        self.url, self.plain_url = f"mqtts://{self.secure}/s3/events", f"mqtt://{self.plain}/s3/events"
        self.run("mosquitto_passwd", "-b", "-c", "passwords", "ann", PASSWORD)
        settings = ["password_file passwords", "persistence true", f"listener {self.port} 127.0.0.1"]
        tls = [f"listener {self.tls_port} 127.0.0.1", f"certfile {self.certificate}", f"keyfile {self.key}"]
        self.command = [program("mosquitto"), "-c", self.file("mosquitto.conf", *settings, *tls)]
        self.reader = ["mosquitto_sub", "-h", "127.0.0.1", "-p", self.port, "-u", "ann", "-P", PASSWORD, "-t", "s3/events", "-q", 1, "-c", "-i", "r"]

    def subscribe(self):
        self.run(*self.reader, "-E")

    def messages(self):
        lines = []
        while more := self.run(*self.reader, "-W", 2, check=False).splitlines():
            lines += more
        return [json.loads(line) for line in lines]

    def limit_size(self, size):
        self.restart_with("mosquitto.conf", f"max_packet_size {size}")


class Amqp(Broker):
    def prepare(self):
        self.pika = pytest.importorskip("pika")
        self.url, self.plain_url = f"amqps://{self.secure}?exchange=amq.fanout", f"amqp://{self.plain}/%2F?routing_key=events"
        settings = [f"listeners.tcp.1 = 127.0.0.1:{self.port}", "default_user = ann", f"default_pass = {PASSWORD}"]
        tls = [f"listeners.ssl.1 = 127.0.0.1:{self.tls_port}", f"ssl_options.certfile = {self.certificate}", f"ssl_options.keyfile = {self.key}"]
        variables = {
            "CONFIG_FILE": self.file("rabbitmq.conf", *settings, *tls), "ENABLED_PLUGINS_FILE": self.file("plugins", "[]."),
            "MNESIA_BASE": self.folder, "LOG_BASE": self.folder, "NODENAME": "test@localhost", "DIST_PORT": free_port(),
            "SERVER_ADDITIONAL_ERL_ARGS": "+S 1 -kernel inet_dist_use_interface {127,0,0,1}",
        }  # fmt: skip
        self.options["env"] |= {f"RABBITMQ_{name}": str(value) for name, value in variables.items()}
        self.options["env"] |= {"ERL_EPMD_PORT": str(free_port()), "ERL_EPMD_ADDRESS": "127.0.0.1"}
        # A port mapper that Erlang starts itself would stay behind.
        self.command = ["sh", "-c", f"epmd & exec {program('rabbitmq-server')}"]

    def channel(self):
        return self.pika.BlockingConnection(self.pika.URLParameters(f"amqp://{self.plain}")).channel()

    def subscribe(self):
        channel = self.channel()
        channel.queue_declare("events", durable=True)
        channel.queue_bind("events", "amq.fanout")

    def messages(self):
        channel = self.channel()
        return [json.loads(body) for body in iter(lambda: channel.basic_get("events")[2], None)]

    def limit_size(self, size):
        self.restart_with("rabbitmq.conf", f"max_message_size = {size}")


class Kafka(Broker):
    def prepare(self):
        java = ["-XX:TieredStopAtLevel=1", "-cp", f"{unpacked('STONECROP_TEST_KAFKA')}/*"]
        self.kafka, controller = pytest.importorskip("kafka"), f"127.0.0.1:{free_port()}"
        self.url, self.plain_url = f"kafka+tls://{self.secure}/events?sasl=scram-sha-512", f"kafka://127.0.0.1:{self.port}/events"
        settings = self.file(
            "kafka.properties", "process.roles=broker,controller", "node.id=1", "log.dirs=data", "num.partitions=3",
            f"listeners=PLAINTEXT://127.0.0.1:{self.port},SASL_SSL://127.0.0.1:{self.tls_port},CONTROLLER://{controller}",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT",
            f"controller.quorum.voters=1@{controller}", "controller.listener.names=CONTROLLER", "sasl.enabled.mechanisms=SCRAM-SHA-512",
            "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
            "ssl.keystore.type=PEM", f"ssl.keystore.location={self.file('both.pem', self.key.read_text(), self.certificate.read_text())}",
        )  # fmt: skip
        user = f"SCRAM-SHA-512=[name=ann,password={PASSWORD}]"
        self.run("java", *java, "kafka.tools.StorageTool", "format", "-t", "test", "-c", settings, "--add-scram", user)
        self.command = [program("java"), *java, "kafka.Kafka", settings]

    def messages(self):
        options = {"bootstrap_servers": f"127.0.0.1:{self.port}", "auto_offset_reset": "earliest", "consumer_timeout_ms": 8000}
        with contextlib.closing(self.kafka.KafkaConsumer("events", **options)) as consumer:
            return [json.loads(record.value) for record in consumer]


class Elasticsearch(Broker):
    """Without TLS and users, which are those of webhooks."""

    def prepare(self):
        home, server = unpacked("STONECROP_TEST_ELASTICSEARCH"), f"elasticsearch://127.0.0.1:{self.port}"
        self.url, self.plain_url = f"{server}/log?format=access", f"{server}/objects"
        self.run("cp", "-r", home, "home")
        # Elasticsearch refuses a temporary directory that contains its installation.
        self.run("mkdir", "tmp")
        self.options["env"] |= {"ES_JAVA_OPTS": "-Xms512m -Xmx512m -XX:TieredStopAtLevel=1", "ES_TMPDIR": str(self.folder / "tmp")}
        # The distribution for integration tests has no JDK of its own.
        self.options["env"].setdefault("ES_JAVA_HOME", os.path.dirname(os.path.dirname(os.path.realpath(program("java")))))
        settings = [f"http.port={self.port}", f"transport.port={self.tls_port}", "network.host=127.0.0.1", "discovery.type=single-node"]
        settings += ["cluster.routing.allocation.disk.threshold_enabled=false"]
        settings += ["xpack.security.enabled=false"] if os.path.exists(f"{home}/modules/x-pack-security") else []
        self.command = ["bash", "home/bin/elasticsearch", *(f"-E{setting}" for setting in settings)]

    def ask(self, index):
        HTTP.request("POST", f"http://127.0.0.1:{self.port}/{index}/_refresh")
        found = HTTP.request("GET", f"http://127.0.0.1:{self.port}/{index}/_search?size=1000&sort=Records.s3.object.sequencer.keyword")
        return [hit["_source"] for hit in found.json()["hits"]["hits"]]

    def messages(self):
        return self.ask("log")

    def rows(self):
        return self.ask("objects")
