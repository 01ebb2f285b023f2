"""The erasure code of a cluster, and the requests that it serves without one of its nodes."""

import botocore.exceptions
import pytest

from support.classes import Operator, check_objects, put_objects
from support.cluster import SDK_RETRIES, join_token
from support.stonecrop import admin, body, free_port, wait_until

SIZE = 100_000


def start_with_token(make_server, first, disks):
    """Lets two nodes join the node `first`, which was started with `--init`. Returns all three once they vote."""
    flags = ["--join", first.flags[1], "--token", join_token(first.output_path)]
    nodes = [first, *(make_server(disks=disks, flags=["--node-address", f"127.0.0.1:{free_port()}", *flags]).start() for _ in range(2))]
    operator = Operator(first)
    wait_until(lambda: sum(node["votes"] for node in operator.overview()["nodes"]) == 3, what="three voters")
    return nodes


def start_first(make_server, disks, *flags):
    first = make_server(disks=disks, flags=["--node-address", f"127.0.0.1:{free_port()}", "--init", *flags]).start()
    wait_until(lambda: "stonecrop1." in first.output(), what="a token")
    return first


def stop_when_safe(node):
    wait_until(lambda: admin(node.admin_port, "safe-to-stop").returncode == 0, what="a dispensable node")
    node.stop()


@pytest.mark.basic
def test_an_empty_cluster_gets_a_code_that_tolerates_a_node_when_its_third_node_joins(make_server):
    first, second, _ = start_with_token(make_server, start_first(make_server, 1), 1)
    operator = Operator(second)
    wait_until(lambda: operator.codes() == ["1+2"], what="the corrected code")
    stop_when_safe(first)
    s3 = second.client(**SDK_RETRIES)
    check_objects(s3, put_objects(s3, 2, SIZE))


def test_three_nodes_shrink_to_one_without_naming_a_code(make_server):
    first = start_first(make_server, 1)
    objects = put_objects(first.client(), 2, SIZE)
    start_with_token(make_server, first, 1)
    operator = Operator(first)
    wait_until(lambda: operator.codes() == ["1+2"], what="the rewrite")
    assert "1+2 (follows the hardware)" in operator("admin", "info")
    assert "the erasure code is now 1+1" in operator("admin", "node", "delete", "3", "--yes", "--wait")
    operator("admin", "node", "delete", "2", "--wait")
    assert operator.codes()[0] == "1+0"
    check_objects(first.client(**SDK_RETRIES), objects)


@pytest.mark.nightly
def test_a_grown_store_keeps_its_pinned_code_and_names_the_command_that_lets_it_lose_a_node(make_server):
    first = start_first(make_server, 6, "--erasure", "4+2")
    objects = put_objects(first.client(), 2, SIZE)
    _, second, _ = start_with_token(make_server, first, 2)
    operator, command = Operator(second), "stonecrop admin class set STANDARD --erasure 3+2"
    wait_until(lambda: not operator.overview()["slots_moving"], what="the end of rebalancing")
    assert operator.codes() == ["4+2"]
    assert f"without any one node: change to it with `{command}`" in operator("admin", "info")
    assert f"`{command}`" in operator("admin", "safe-to-stop", "1", code=1)

    first.stop()
    wait_until(lambda: operator.overview()["leader"] in (2, 3), what="another leader")
    with pytest.raises(botocore.exceptions.ClientError) as refused:
        second.client().put_object(Bucket="data", Key="refused", Body=body(SIZE))
    assert refused.value.response["ResponseMetadata"]["HTTPStatusCode"] == 503
    first.flags.remove("--init")
    first.start()

    wait_until(lambda: operator.overview()["suggestion"], what="the return of the node")
    operator(*command.split()[1:], "--wait")
    assert operator.overview()["suggestion"] is None
    stop_when_safe(first)
    s3 = second.client(**SDK_RETRIES)
    s3.put_object(Bucket="data", Key="accepted", Body=body(SIZE))
    check_objects(s3, objects | {"accepted": body(SIZE)})
