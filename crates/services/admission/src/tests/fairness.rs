//! Keys that compete for a resource with a first-in, first-out queue.

use std::cell::Cell;
use std::rc::Rc;

use futures_util::FutureExt;
use tokio::sync::Semaphore;

use super::*;
use crate::Gate;

const SERVICE_TIME: Duration = Duration::from_millis(10);
const CPU_TIME: Duration = Duration::from_micros(200);

type Latencies = Rc<RefCell<Vec<Duration>>>;

struct Node {
    simulation: Simulation,
    gate: Arc<Gate>,
}

fn disks(count: usize) -> Rc<Semaphore> {
    Rc::new(Semaphore::new(count))
}

impl Node {
    fn new(is_fair: bool) -> Self {
        let simulation = Simulation::default();
        let gate = Gate::new(simulation.clock.clone());
        let running = gate.clone();
        simulation.spawn(async move { running.run(is_fair).await });
        Self { simulation, gate }
    }

    /// Starts clients whose requests each occupy one of `disks` for 0.5 to 1.5 times [`SERVICE_TIME`].
    fn load(&self, key: &'static str, connections: u16, disks: &Rc<Semaphore>) -> Latencies {
        let all = Latencies::default();
        for connection in 0..connections {
            let (gate, disks, latencies) = (self.gate.clone(), disks.clone(), all.clone());
            self.simulation.spawn(async move {
                let mut random = u32::from(connection);
                loop {
                    random = random.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                    let started = gate.clock.monotonic();
                    let _ticket = gate.enter(read_by(key, connection)).await.unwrap();
                    let _disk = disks.acquire().await.unwrap();
                    gate.clock.sleep(SERVICE_TIME * (128 + (random >> 24)) / 256).await;
                    latencies.borrow_mut().push(gate.clock.monotonic() - started);
                }
            });
        }
        all
    }

    /// Starts writers that share a log. As with group commit, each concurrent write adds a quarter of a flush to the
    /// latency, so that more connections always raise the throughput.
    fn write(&self, key: &'static str, connections: u16, log: &Rc<Cell<u32>>, pause: Duration) -> Latencies {
        let all = Latencies::default();
        for connection in 0..connections {
            let (gate, writes, latencies) = (self.gate.clone(), log.clone(), all.clone());
            self.simulation.spawn(async move {
                loop {
                    let started = gate.clock.monotonic();
                    let ticket = gate.enter(read_by(key, connection)).await.unwrap();
                    gate.clock.sleep(SERVICE_TIME * (4 + writes.replace(writes.get() + 1)) / 4).await;
                    writes.set(writes.get() - 1);
                    drop(ticket);
                    latencies.borrow_mut().push(gate.clock.monotonic() - started);
                    gate.clock.sleep(pause).await;
                }
            });
        }
        all
    }

    /// Starts clients that share no resource. Their latencies are exponentially distributed around `mean`.
    fn noise(&self, key: &'static str, connections: u16, mean: Duration) -> Latencies {
        let all = Latencies::default();
        for connection in 0..connections {
            let (gate, latencies) = (self.gate.clone(), all.clone());
            self.simulation.spawn(async move {
                let mut random = 7919 * u32::from(connection) + 1;
                loop {
                    random = random.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                    let started = gate.clock.monotonic();
                    let _ticket = gate.enter(read_by(key, connection)).await.unwrap();
                    gate.clock.sleep(mean.mul_f64((f64::from(u32::MAX) / f64::from(random.max(1))).ln())).await;
                    latencies.borrow_mut().push(gate.clock.monotonic() - started);
                }
            });
        }
        all
    }

    /// Starts clients whose requests never block. Each keeps `core` from its arrival to its end, unless it must yield.
    fn cached(&self, key: &'static str, connections: u16, core: &Rc<Semaphore>) -> Latencies {
        let all = Latencies::default();
        for connection in 0..connections {
            let (gate, core, latencies) = (self.gate.clone(), core.clone(), all.clone());
            self.simulation.spawn(async move {
                let mut random = u32::from(connection);
                loop {
                    random = random.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                    gate.clock.sleep(CPU_TIME * (random >> 24) / 128).await;
                    let started = gate.clock.monotonic();
                    let running = core.acquire().await.unwrap();
                    gate.clock.sleep(CPU_TIME / 2).await;
                    let mut entering = std::pin::pin!(gate.enter(read_by(key, connection)));
                    let _held = if let Some(ticket) = entering.as_mut().now_or_never() {
                        (ticket, running)
                    } else {
                        drop(running);
                        (entering.await, core.acquire().await.unwrap())
                    };
                    gate.clock.sleep(CPU_TIME / 2).await;
                    latencies.borrow_mut().push(gate.clock.monotonic() - started);
                }
            });
        }
        all
    }

    /// Starts clients that use a new connection for each request. A request occupies one of `disks`, and then the
    /// network for `transfer`. The client then pauses.
    fn remote(&self, key: &'static str, clients: u16, disks: &Rc<Semaphore>, times: [Duration; 2]) -> Latencies {
        let (all, [transfer, pause]) = (Latencies::default(), times);
        for client in 0..clients {
            let (gate, disks, latencies) = (self.gate.clone(), disks.clone(), all.clone());
            self.simulation.spawn(async move {
                for connection in (client..u16::MAX).step_by(clients.into()).cycle() {
                    let started = gate.clock.monotonic();
                    let ticket = gate.enter(read_by(key, connection)).await.unwrap();
                    let disk = disks.acquire().await.unwrap();
                    gate.clock.sleep(SERVICE_TIME).await;
                    drop(disk);
                    gate.clock.sleep(transfer).await;
                    drop(ticket);
                    latencies.borrow_mut().push(gate.clock.monotonic() - started);
                    gate.clock.sleep(pause).await;
                }
            });
        }
        all
    }

    /// Returns the requests per second and the 99th percentile of each load, after a warm-up.
    fn measure<const N: usize>(&self, seconds: u32, loads: [Latencies; N]) -> [(f64, Duration); N] {
        self.simulation.run(seconds * SECOND);
        loads.iter().for_each(|load| load.borrow_mut().clear());
        self.simulation.run(seconds * SECOND);
        loads.map(|load| {
            let mut latencies = load.take();
            latencies.sort();
            (latencies.len() as f64 / f64::from(seconds), latencies[latencies.len() * 99 / 100])
        })
    }
}

#[test]
fn one_connection_keeps_its_latency_beside_256() {
    for count in [4, 32] {
        let [[_, unprotected], [heavy, light]] = [false, true].map(|is_fair| {
            let (node, disks) = (Node::new(is_fair), disks(count));
            node.measure(8, [node.load("heavy", 256, &disks), node.load("light", 1, &disks)])
        });
        assert!(8 * SERVICE_TIME < unprotected.1 && light.1 < 3 * SERVICE_TIME, "{unprotected:?} {light:?}");
        assert_near(heavy.0 + light.0, 100.0 * count as f64, 0.3);
    }
}

#[test]
fn one_connection_gets_almost_half_of_a_serial_resource() {
    for connections in [10, 16, 24, 256] {
        let (node, disk) = (Node::new(true), disks(1));
        let loads = [node.load("heavy", connections, &disk), node.load("light", 1, &disk)];
        let [(heavy, _), (light, _)] = node.measure(30, loads);
        assert!(48.0 < light && light <= heavy, "{connections}: {heavy} and {light} of 100");
    }
}

/// Measures a writer with 256 connections, and another that pauses after each write.
fn writers(connections: u16, pause: Duration) -> [(f64, Duration); 2] {
    let (node, log) = (Node::new(true), Rc::default());
    node.measure(20, [node.write("heavy", 256, &log, Duration::ZERO), node.write("light", connections, &log, pause)])
}

#[test]
fn batching_does_not_justify_delaying_a_busy_connection() {
    let [_, (_, latency)] = writers(1, SERVICE_TIME / 10);
    assert!(latency <= 2 * SERVICE_TIME, "{latency:?}");
}

#[test]
fn occasional_requests_leave_the_busy_key_its_batches() {
    let [(rate, _), _] = writers(1, SECOND / 2);
    assert!(250.0 < rate, "{rate} of at most 400");
}

#[test]
fn a_queued_key_keeps_the_rate_of_the_key_that_it_yields_to() {
    for connections in [1, 3, 8] {
        let [(heavy, _), (light, _)] = writers(connections, SERVICE_TIME / 10);
        assert!(0.85 * light < heavy, "{connections}: {heavy} {light}");
    }
}

#[test]
fn an_unaffected_bystander_does_not_keep_a_window_in_place() {
    let node = Node::new(true);
    let [(rate, _), _] = node.measure(6, [node.load("heavy", 64, &disks(1000)), node.load("light", 1, &disks(1))]);
    assert_near(rate, 6400.0, 0.05);
}

#[test]
fn a_noisy_bystander_on_another_resource_leaves_the_busy_key_its_batches() {
    let node = Node::new(true);
    let heavy = node.write("heavy", 256, &Rc::default(), Duration::ZERO);
    let [(rate, _), _] = node.measure(30, [heavy, node.noise("light", 1, 5 * SERVICE_TIME)]);
    assert!(220.0 < rate, "{rate} of about 260");
}

#[test]
fn a_noisy_key_does_not_yield_for_the_delay_that_another_key_causes() {
    // Noise passes the test of significance in some runs, so the median counts.
    let mut parts = [63, 64, 65].map(|connections| {
        let (node, log) = (Node::new(true), Rc::default());
        node.write("heavy", 256, &log, Duration::ZERO);
        let light = node.write("light", 1, &log, SERVICE_TIME / 10);
        let [(_, latency), (rate, _)] = node.measure(20, [light, node.noise("noisy", connections, 5 * SERVICE_TIME)]);
        assert!(latency <= 2 * SERVICE_TIME, "{latency:?}");
        rate / 20.0 / f64::from(connections)
    });
    parts.sort_by(f64::total_cmp);
    assert!(0.7 < parts[1], "{parts:?}");
}

#[test]
fn busy_keys_get_equal_shares_whatever_their_connections() {
    let (node, disks) = (Node::new(true), disks(16));
    let first = node.load("first", 256, &disks);
    node.load("light", 1, &disks);
    node.simulation.run(5 * SECOND);
    let shares = node.measure(15, [first, node.load("second", 64, &disks), node.load("third", 16, &disks)]);
    shares.iter().for_each(|share| assert_near(share.0, shares[0].0, 0.25));
}

#[test]
fn a_key_that_overloads_nothing_keeps_its_throughput() {
    let node = Node::new(true);
    node.load("heavy", 256, &disks(4));
    assert_near(node.measure(8, [node.load("distant", 64, &disks(1000))])[0].0, 6400.0, 0.05);
}

#[test]
fn the_only_key_is_never_queued() {
    let node = Node::new(true);
    assert_near(node.measure(3, [node.load("only", 256, &disks(4))])[0].0, 400.0, 0.02);
    assert_eq!(node.gate.usage()[0].per_second.queued, 0.0);
}

#[test]
fn stalled_and_cancelled_requests_do_not_block_their_key() {
    let (node, shared) = (Node::new(true), disks(4));
    let heavy = node.load("heavy", 32, &shared);
    node.load("light", 1, &shared);
    node.simulation.run(5 * SECOND);
    node.load("heavy", 100, &disks(0));
    for connection in 0..1000 {
        drop(node.gate.enter(read_by("heavy", connection)).now_or_never());
    }
    let [(rate, slowest)] = node.measure(5, [heavy]);
    assert!(250.0 < rate && slowest < SECOND / 2, "{rate} {slowest:?}");
}

#[test]
fn the_backlog_at_the_start_of_an_overload_is_not_a_stall() {
    let (node, shared) = (Node::new(true), disks(0));
    node.load("heavy", 255, &shared);
    node.load("heavy", 1, &disks(1));
    let light = node.load("light", 1, &shared);
    // Uploads that start together share the CPU, so none of them ends for a while.
    node.simulation.run(SECOND);
    shared.add_permits(4);
    let [(_, slowest)] = node.measure(3, [light]);
    assert!(slowest < 10 * SERVICE_TIME, "{slowest:?}");
}

#[test]
fn a_lane_that_needed_no_window_gets_one_when_its_load_rises() {
    let (node, shared) = (Node::new(true), disks(16));
    node.load("heavy", 10, &disks(0));
    let light = node.load("light", 1, &shared);
    node.simulation.run(3 * SECOND);
    node.load("heavy", 256, &shared);
    let [(_, slowest)] = node.measure(3, [light]);
    assert!(slowest < 5 * SERVICE_TIME, "{slowest:?}");
}

#[test]
fn cached_reads_settle_within_a_second() {
    let slowest = [14, 16, 24, 32, 256].map(|connections| {
        let (node, core) = (Node::new(true), disks(1));
        node.cached("heavy", connections, &core);
        node.measure(1, [node.cached("light", 1, &core)])[0].1
    });
    assert!(slowest.iter().all(|latency| *latency < 5 * CPU_TIME), "{slowest:?}");
}

#[test]
fn cached_reads_end_the_rest_of_their_lane() {
    let (node, core) = (Node::new(true), disks(1));
    node.remote("heavy", 10, &disks(10), [SECOND / 2, Duration::ZERO]);
    let light = node.cached("light", 1, &core);
    node.simulation.run(6 * SECOND);
    node.cached("heavy", 256, &core);
    let [(_, slowest)] = node.measure(2, [light]);
    assert!(slowest < 50 * CPU_TIME, "{slowest:?}");
}

#[test]
fn a_second_busy_key_keeps_its_window_in_whichever_phase_it_arrives() {
    let rates = [0, 1, 2, 3, 4].map(|quarters| {
        let (node, core) = (Node::new(true), disks(1));
        node.cached("first", 256, &core);
        let light = node.cached("light", 1, &core);
        node.simulation.run(2 * SECOND + quarters * SECOND / 4);
        node.cached("second", 16, &core);
        node.measure(1, [light])[0].0
    });
    assert!(rates.iter().all(|rate| 1000.0 < *rate), "{rates:?} of 5000");
}

#[test]
fn occasional_requests_do_not_reduce_a_key_to_one_turn() {
    let [beside_busy, beside_monitor] = [Duration::ZERO, SECOND].map(|pause| {
        let node = Node::new(true);
        node.remote("other", 1, &disks(1), [5 * SERVICE_TIME, pause]);
        node.measure(30, [node.remote("heavy", 64, &disks(1), [SERVICE_TIME * 2 / 5, Duration::ZERO])])[0].0
    });
    assert!(beside_busy + 5.0 < beside_monitor && 83.0 < beside_monitor, "{beside_busy} and {beside_monitor} of 100");
}

#[test]
fn distant_clients_of_an_idle_node_keep_their_throughput() {
    let loads = [(8, 1, 0), (12, 1, 0), (20, 1, 0), (16, 30, 0), (200, 20, 0), (200, 10, 60)];
    let parts = loads.map(|(clients, transfer, pause)| {
        let node = Node::new(true);
        node.remote("monitor", 1, &disks(1), [Duration::ZERO, SECOND]);
        let load = node.remote("distant", clients, &disks(1000), [transfer * SERVICE_TIME, pause * SERVICE_TIME]);
        node.measure(30, [load])[0].0 * f64::from(1 + transfer + pause) / 100.0 / f64::from(clients)
    });
    assert!(0.999 < parts[0] && parts.iter().all(|part| 0.93 < *part), "{parts:?}");
}
