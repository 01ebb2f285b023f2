//! Keys that compete for a resource with a first-in, first-out queue.

use std::cell::Cell;
use std::rc::Rc;

use tokio::sync::Semaphore;

use super::*;
use crate::Gate;

const SERVICE_TIME: Duration = Duration::from_millis(10);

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
        assert!(45.0 < light && light <= heavy, "{connections}: {heavy} and {light} of 100");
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
    let (node, log) = (Node::new(true), Rc::default());
    node.write("heavy", 256, &log, Duration::ZERO);
    let light = node.write("light", 1, &log, SERVICE_TIME / 10);
    let [(_, latency), (rate, _)] = node.measure(20, [light, node.noise("noisy", 64, 5 * SERVICE_TIME)]);
    assert!(latency <= 2 * SERVICE_TIME && 900.0 < rate, "{latency:?}, {rate} of at most 1280");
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
        drop(futures_util::FutureExt::now_or_never(node.gate.enter(read_by("heavy", connection))));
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
