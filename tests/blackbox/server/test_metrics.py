"""What Prometheus reads: the dashboard and the alert rules ask for what the server gives, and names of buckets are kept."""

import base64
import hashlib
import hmac
import json
import re
import urllib.error
import urllib.request

import pytest
import yaml

from support.stonecrop import ACCESS_KEY, ROOT, SECRET_KEY, admin

MONITORING = ROOT / "monitoring"
MANUAL = MONITORING.parent / "docs/reference/metrics.md"
# What is there only once it has happened, or with settings that this server does not have.
LATER = {
    "stonecrop_certificate_expires_seconds", "stonecrop_scrub_completed_seconds", "stonecrop_shards_lost",
    "stonecrop_stripes_waiting_for_repair", "stonecrop_clock_offset_seconds", "stonecrop_audit_events_total",
    "stonecrop_notify_lag_seconds", "stonecrop_metadata_tables_failing",
}  # fmt: skip
LINE = re.compile(r"^([a-z_0-9]+)(?:\{(.*)\})? (\S+)$")
# Labels that Prometheus adds.
SCRAPED = {"job", "instance"}


class Scrape:
    """A page of metrics: types, help, labels, and values by name and labels."""

    def __init__(self, text):
        self.text = text
        self.types = dict(re.findall(r"^# TYPE (\S+) (\S+)$", text, re.M))
        self.help = dict(re.findall(r"^# HELP (\S+) (.+)$", text, re.M))
        self.labels, self.values = {}, {}
        for line in text.splitlines():
            if line and not line.startswith("#"):
                name, labels, value = LINE.match(line).groups()
                found = dict(re.findall(r'(\w+)="((?:[^"\\]|\\.)*)"', labels or ""))
                self.labels.setdefault(name, set()).update(found)
                self.values[name, *sorted(found.items())] = float(value)

    def family(self, name):
        """The metric that a line belongs to: those of histograms and summaries have several."""
        return next((name.removesuffix(end) for end in ("_bucket", "_sum", "_count") if name.removesuffix(end) in self.types), name)


def get(port, path, token=None, headers=()):
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", headers=dict(headers))
    if token:
        request.add_header("Authorization", f"Bearer {token}")
    try:
        with urllib.request.urlopen(request, timeout=20) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def scrape(port, path, **options):
    status, text = get(port, path, **options)
    assert status == 200, text
    return Scrape(text)


@pytest.fixture(scope="module")
def busy(tmp_path_factory):
    """A server of six disks that some requests have been sent to."""
    from support.stonecrop import Server

    server = Server(tmp_path_factory.mktemp("metrics"), disks=6).start()
    client = server.client()
    client.create_bucket(Bucket="photos")
    client.create_bucket(Bucket="empty")
    for number in range(3):
        client.put_object(Bucket="photos", Key=str(number), Body=b"x" * 100_000)
    client.get_object(Bucket="photos", Key="1")["Body"].read()
    for name in ("photos", "no-such-bucket"):
        with pytest.raises(client.exceptions.ClientError):
            client.get_object(Bucket=name, Key="missing")
    assert admin(server.admin_port, "bucket", "quota", "photos", "--bytes", "1GiB").returncode == 0
    yield server
    server.kill()


@pytest.mark.basic
def test_every_metric_has_a_type_and_says_what_it_is(busy):
    for path in ("/metrics", "/metrics/buckets", "/minio/v2/metrics/cluster", "/minio/v2/metrics/node", "/minio/v2/metrics/bucket"):
        page = scrape(busy.admin_port, path, token=jwt())
        names = {page.family(name) for name in page.labels}
        assert len(names) > 5 and names == set(page.types) == set(page.help), path


@pytest.mark.parametrize("path", ["/metrics", "/metrics/buckets", "/minio/v2/metrics/cluster", "/minio/v2/metrics/node"])
def test_no_series_is_exported_twice(busy, path):
    lines = get(busy.admin_port, path, token=jwt())[1].splitlines()
    series = [line.rsplit(" ", 1)[0] for line in lines if line and not line.startswith("#")]
    assert series and [name for name in series if series.count(name) > 1] == []


@pytest.mark.parametrize("path", ["/metrics", "/metrics/buckets"])
def test_the_manual_has_the_type_labels_unit_and_endpoint_of_each_exported_metric(busy, path):
    rows = [[cell.strip(" `") for cell in line.split("|")[1:6]] for line in MANUAL.read_text().splitlines()]
    documented = {row[0]: row[1:] for row in rows if row}
    page = scrape(busy.admin_port, path, token=jwt())
    assert len(page.types) > 5
    for (name, *labels), value in page.values.items():
        kind, expected, unit, endpoint = documented[page.family(name)]
        found = set(dict(labels)) - {"le", "quantile"}
        assert (page.types[page.family(name)], found, path) == (kind, set(re.findall(r"\w+", expected)), endpoint), name
        if unit in ("Unix time", "seconds"):
            assert (1e9 < value < 1e10) == (unit == "Unix time"), f"{name} is {value}"


def test_capacity_usage_and_buckets_are_told(busy):
    page, buckets = scrape(busy.admin_port, "/metrics"), scrape(busy.admin_port, "/metrics/buckets", token=jwt())
    value = lambda name: page.values[name,]
    assert (value("stonecrop_buckets"), value("stonecrop_objects"), value("stonecrop_object_bytes")) == (2, 3, 300_000)
    assert value("stonecrop_capacity_used_bytes") >= 300_000 and value("stonecrop_capacity_available_bytes") > 1 << 20
    assert (value("stonecrop_disks_may_fail"), value("stonecrop_disks_in_service")) == (0, 6), "they are on one file system"
    assert ("photos" in page.text, "photos" in buckets.text) == (False, True)
    of_bucket = lambda name, **labels: buckets.values[name, *sorted({"bucket": "photos", **labels}.items())]
    assert (of_bucket("stonecrop_bucket_objects"), of_bucket("stonecrop_bucket_bytes")) == (3, 300_000)
    assert of_bucket("stonecrop_bucket_quota_bytes") == 1 << 30
    assert of_bucket("stonecrop_bucket_requests_total", operation="PutObject", status="200") == 3
    assert "no-such-bucket" not in buckets.text, "anybody can ask for any name"


def test_histograms_add_up_and_the_released_quantiles_stay(busy):
    page = scrape(busy.admin_port, "/metrics")
    assert page.types["stonecrop_s3_request_duration_seconds"] == "histogram"
    assert page.types["stonecrop_s3_request_seconds"] == "summary"
    puts = {
        dict(labels)["le"]: count
        for (name, *labels), count in page.values.items()
        if name == "stonecrop_s3_request_duration_seconds_bucket" and ("operation", "PutObject") in labels
    }
    assert puts["+Inf"] == 3 and list(puts.values()) == sorted(puts.values())


def jwt(secret=SECRET_KEY, **claims):
    """As `mc admin prometheus generate` makes them."""
    encode = lambda data: base64.urlsafe_b64encode(data).rstrip(b"=")
    claims = {"exp": 4_900_000_000, "sub": ACCESS_KEY, "iss": "prometheus"} | claims
    signed = b".".join(encode(json.dumps(part).encode()) for part in ({"alg": "HS512", "typ": "JWT"}, claims))
    return (signed + b"." + encode(hmac.digest(secret.encode(), signed, hashlib.sha512))).decode()


def test_bucket_names_need_a_token(busy):
    token = json.loads(admin(busy.admin_port, "metrics-token", "--json").stdout)["token"]
    for good in (token, jwt()):
        assert "photos" in scrape(busy.port, "/minio/v2/metrics/bucket", token=good).text
        assert "photos" in scrape(busy.admin_port, "/metrics/buckets", token=good).text
    for path in ("bucket", "cluster", "node"):
        assert get(busy.port, f"/minio/v2/metrics/{path}")[0] == 403, "the S3 address is everybody's"
    for bad in (jwt(secret="another secret"), jwt(exp=1), jwt(sub="ann"), "x", token[:-2]):
        for port, path in ((busy.port, "/minio/v2/metrics/bucket"), (busy.admin_port, "/metrics/buckets")):
            status, text = get(port, path, token=bad)
            assert status == 403 and "metrics-token" in text and "photos" not in text
    for path in ("/metrics/buckets", "/minio/v2/metrics/bucket"):
        assert get(busy.admin_port, path)[0] == 403, "a loopback peer may be a proxy"


def rules():
    groups = yaml.safe_load((MONITORING / "alerts.yaml").read_text())["groups"]
    return {rule["alert"]: rule["expr"] for group in groups for rule in group["rules"]}


def panels():
    dashboard = json.loads((MONITORING / "dashboard.json").read_text())
    return {f"{panel['title']} {target['refId']}": target["expr"] for panel in dashboard["panels"] for target in panel.get("targets", [])}


@pytest.mark.parametrize("what,questions", [("alerts", rules()), ("dashboard", panels())])
def test_what_is_asked_for_is_there_with_its_type_and_labels(busy, what, questions):
    page = Scrape(get(busy.admin_port, "/metrics")[1] + get(busy.admin_port, "/metrics/buckets", token=jwt())[1])
    assert len(questions) > 10
    for title, question in questions.items():
        asked = re.findall(r"(\w+\()?\b((?:stonecrop|process)_\w+)(?:\{([^}]*)\})?(\[)?", question)
        assert asked, title
        for _, name, selected, is_range in asked:
            if name in LATER:
                continue
            assert name in page.labels, f"{what}, {title}: there is no {name}"
            kind = page.types[page.family(name)]
            rises = kind == "counter" or (kind == "histogram" and name != page.family(name))
            assert rises == bool(is_range), f"{what}, {title}: {name} is a {kind}"
            assert set(re.findall(r"(\w+)=", selected)) <= page.labels[name] | SCRAPED, f"{what}, {title}: labels of {name}"
        grouped = {label for group in re.findall(r"(?:by|on) \(([^)]*)\)", question) for label in group.split(", ")}
        known = set().union(*(page.labels.get(name, set()) for _, name, _, _ in asked))
        assert grouped <= known | SCRAPED, f"{what}, {title}: {grouped}"


# What the dashboards of MinIO for clusters, nodes and buckets ask for, and has a meaning here.
MINIO = {
    "cluster": """
        cluster_bucket_total cluster_capacity_usable_free_bytes cluster_capacity_usable_total_bytes cluster_drive_offline_total
        cluster_drive_online_total cluster_health_erasure_set_healing_drives cluster_health_erasure_set_online_drives
        cluster_health_erasure_set_read_quorum cluster_health_erasure_set_status cluster_health_erasure_set_write_quorum
        cluster_health_status cluster_nodes_online_total cluster_usage_object_total cluster_usage_total_bytes
        inter_node_traffic_received_bytes inter_node_traffic_sent_bytes node_file_descriptor_open_total node_go_routine_total node_io_rchar_bytes node_io_wchar_bytes node_process_cpu_total_seconds
        node_process_resident_memory_bytes node_process_starttime_seconds node_syscall_read_total node_syscall_write_total
        s3_requests_4xx_errors_total s3_requests_total s3_traffic_received_bytes s3_traffic_sent_bytes
        usage_last_activity_nano_seconds""",
    "node": """
        node_drive_free_bytes node_drive_offline_total node_drive_online_total node_drive_total node_drive_total_bytes
        node_drive_used_bytes""",
    "bucket": """
        bucket_requests_4xx_errors_total bucket_requests_total bucket_requests_ttfb_seconds_distribution
        bucket_traffic_received_bytes bucket_traffic_sent_bytes bucket_usage_object_total bucket_usage_total_bytes
        usage_last_activity_nano_seconds""",
}  # fmt: skip


def test_dashboards_of_minio_find_their_names(busy):
    for path, names in MINIO.items():
        page = scrape(busy.port, f"/minio/v2/metrics/{path}", token=jwt())
        assert {f"minio_{name}" for name in names.split()} - set(page.types) == set(), path
    page = scrape(busy.port, "/minio/v2/metrics/cluster", token=jwt())
    puts = [count for (name, *labels), count in page.values.items() if name == "minio_s3_requests_total" and ("api", "putobject") in labels]
    assert puts == [3.0] and page.values["minio_cluster_usage_object_total",] == 3
