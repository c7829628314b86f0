//! Runs many clients' choices of routers against a model of the routers. As in a cluster, rates are
//! means over two seconds, a router knows the others' loads late, and a dial takes time.

#![allow(clippy::unwrap_used)]

use seamlog_sdk_core::spread::{Spread, Standing};
use seamlog_wire::Tick;
use seamlog_wire::mix::SplitMix64;
use seamlog_wire::routers::RouterLoad;
use std::collections::VecDeque;

const STEP_US: u64 = 250_000;
const STEPS_PER_S: usize = 4;
/// The age of the figures that a router has of the others, in steps.
const LAG_STEPS: usize = 10;
const MIB: u64 = 1 << 20;
/// The demand of a client that sends as fast as its router takes.
const GREEDY: u64 = 1 << 40;
/// The capacity of a router that is never saturated.
const AMPLE: u64 = 1 << 50;

struct Router {
    zone: &'static str,
    capacity: u64,
    /// False if dials fail although the other routers list this one.
    answers: bool,
    takes_clients: bool,
    /// The rates of the last two seconds.
    rates: VecDeque<u64>,
}

struct Client {
    spread: Spread,
    router: usize,
    demand: u64,
    rate: u64,
    look_at: Tick,
    /// The router that the client is dialing, and what its own has said before.
    dial: Option<(usize, RouterLoad)>,
}

struct World {
    now: Tick,
    random: SplitMix64,
    /// Each step changes each router's rate by up to this share.
    noise_percent: u64,
    routers: Vec<Router>,
    clients: Vec<Client>,
    /// The loads of all routers in the last steps, oldest first.
    reports: VecDeque<Vec<RouterLoad>>,
    looks: usize,
    dials: usize,
    moves: usize,
    /// The most clients that the last router has ever had.
    peak: usize,
}

impl World {
    fn new(seed: u64, capacities: &[u64]) -> World {
        let mut world = World {
            now: Tick(1),
            random: SplitMix64(seed),
            noise_percent: 0,
            routers: Vec::new(),
            clients: Vec::new(),
            reports: VecDeque::new(),
            looks: 0,
            dials: 0,
            moves: 0,
            peak: 0,
        };
        for capacity in capacities {
            world.add_router(*capacity);
        }
        world
    }

    fn add_router(&mut self, capacity: u64) -> &mut Router {
        self.routers.push(Router {
            zone: "a",
            capacity,
            answers: true,
            takes_clients: true,
            rates: VecDeque::new(),
        });
        self.peak = 0;
        self.routers.last_mut().unwrap()
    }

    fn add_clients(&mut self, count: usize, router: usize, demand: u64, zone: Option<&str>) {
        for _ in 0..count {
            let mut spread = Spread::new(zone.map(str::to_owned), self.random.next_u64());
            self.clients.push(Client {
                look_at: self.now.after_us(spread.pause_us()),
                spread,
                router,
                demand,
                rate: 0,
                dial: None,
            });
        }
    }

    fn counts(&self) -> Vec<usize> {
        let count = |index| self.clients.iter().filter(|it| it.router == index).count();
        (0..self.routers.len()).map(count).collect()
    }

    /// Gives each client its demand, or its part of a saturated router, and returns the loads.
    fn serve(&mut self) -> Vec<RouterLoad> {
        let mut loads = Vec::new();
        for (index, router) in self.routers.iter_mut().enumerate() {
            let own = Vec::from_iter(self.clients.iter_mut().filter(|it| it.router == index));
            let demand: u64 = own.iter().map(|it| it.demand).sum();
            let percent =
                100 - self.noise_percent + self.random.next_u64() % (2 * self.noise_percent + 1);
            let served = demand.min(router.capacity) * percent / 100;
            let mut busy_connections = 0;
            for client in own {
                client.rate = (served as f64 * client.demand as f64 / demand.max(1) as f64) as u64;
                busy_connections += u32::from(client.rate >= 8 << 10);
            }
            router.rates.push_front(served);
            router.rates.truncate(2 * STEPS_PER_S);
            loads.push(RouterLoad {
                name: index.to_string(),
                zone: router.zone.to_owned(),
                write_bytes_per_s: router.rates.iter().sum::<u64>() / router.rates.len() as u64,
                busy_connections,
                takes_clients: router.takes_clients,
                ..RouterLoad::default()
            });
        }
        loads
    }

    fn step(&mut self) {
        self.now = self.now.after_us(STEP_US);
        let now = self.now;
        let loads = self.serve();
        self.reports.push_back(loads.clone());
        if self.reports.len() > LAG_STEPS {
            self.reports.pop_front();
        }
        for client in &mut self.clients {
            let bytes_per_s = client.rate;
            if let Some((target, router)) = &client.dial.take() {
                let here = Standing {
                    router,
                    bytes_per_s,
                };
                if !self.routers[*target].answers {
                    client.spread.shun(now, &loads[*target].name);
                } else if client.spread.gains(now, here, &loads[*target]) {
                    client.router = *target;
                    self.moves += 1;
                }
            } else if client.look_at <= now {
                client.look_at = now.after_us(client.spread.pause_us());
                let router = &loads[client.router];
                if !client.spread.wants_look(bytes_per_s, Some(&router.zone)) {
                    continue;
                }
                let mut others = self.reports[0].clone();
                others.retain(|it| it.name != router.name);
                let target = client.spread.choose(
                    now,
                    Standing {
                        router,
                        bytes_per_s,
                    },
                    &others,
                );
                client.dial = target.map(|it| (it.name.parse().unwrap(), router.clone()));
                self.looks += 1;
                self.dials += usize::from(target.is_some());
            }
        }
        self.peak = self.peak.max(self.counts().pop().unwrap());
    }

    /// Lets `seconds` pass, and returns the number of moves in them.
    fn run(&mut self, seconds: usize) -> usize {
        let before = self.moves;
        (0..seconds * STEPS_PER_S).for_each(|_| self.step());
        self.moves - before
    }
}

#[test]
fn a_thousand_clients_give_a_new_router_its_share_and_not_much_more() {
    for (seed, old) in (0..).zip([1, 2, 4, 10, 25]) {
        for (capacity, demand) in [(AMPLE, MIB), (100 * MIB, GREEDY)] {
            let mut world = World::new(seed, &vec![capacity; old]);
            (0..old).for_each(|router| world.add_clients(1_000 / old, router, demand, None));
            assert_eq!(world.run(10), 0);
            world.add_router(capacity);
            world.run(30);
            let share = 1_000 / (old + 1);
            let got = world.counts()[old];
            assert!(got * 4 >= share * 3, "{got} of {share}");
            world.run(30);
            assert_eq!(world.run(60), 0);
            assert!(world.peak * 2 <= share * 3, "{} of {share}", world.peak);
            assert!(
                world.dials <= 2 * share,
                "{} dials for {share}",
                world.dials
            );
        }
    }
}

#[test]
fn saturated_routers_with_equal_rates_get_equal_numbers_of_clients() {
    for (seed, clients) in (0..100).zip([6, 9, 12].into_iter().cycle()) {
        let mut world = World::new(seed, &[20 * MIB]);
        world.noise_percent = 30;
        world.add_clients(clients, 0, GREEDY, None);
        world.run(10);
        world.add_router(20 * MIB);
        world.add_router(20 * MIB);
        world.run(25);
        assert!(!world.counts().contains(&0), "seed {seed}");
        world.run(45);
        assert_eq!(world.counts(), [clients / 3; 3], "seed {seed}");
        assert_eq!(world.run(600), 0, "seed {seed}");
    }
}

#[test]
fn balanced_routers_cause_no_dial_and_idle_clients_ask_nothing() {
    let mut world = World::new(1, &[AMPLE; 3]);
    world.noise_percent = 20;
    for (router, count) in [(0, 100), (1, 95), (2, 105)] {
        world.add_clients(count, router, MIB, None);
    }
    world.run(600);
    assert!(world.looks > 0 && world.dials == 0, "{} dials", world.dials);

    let mut world = World::new(1, &[AMPLE; 3]);
    world.add_clients(100, 0, 200, None);
    world.run(600);
    assert_eq!(world.looks, 0);
}

#[test]
fn a_lone_client_and_the_clients_of_a_calm_router_stay() {
    for (count, demand) in [(1, 100 * MIB), (4, 32 << 10)] {
        let mut world = World::new(1, &[AMPLE; 3]);
        world.add_clients(count, 0, demand, None);
        assert_eq!(world.run(600), 0);
    }
}

#[test]
fn a_slow_router_looks_idle_and_still_gets_only_about_its_share() {
    let mut world = World::new(1, &[AMPLE]);
    world.add_clients(20, 0, 4 * MIB, None);
    world.add_router(MIB);
    world.run(600);
    // Two clients that arrive at the same moment both take the last place.
    assert!((10..=11).contains(&world.peak), "{}", world.peak);
}

#[test]
fn heavy_clients_part_and_light_ones_do_not_join_them() {
    let mut world = World::new(1, &[AMPLE; 2]);
    world.add_clients(2, 0, 50 * MIB, None);
    world.add_clients(1, 1, MIB, None);
    world.run(60);
    assert_eq!(world.counts(), [1, 2]);
    assert_eq!(world.run(600), 0);

    let mut world = World::new(1, &[AMPLE; 2]);
    world.add_clients(1, 0, 50 * MIB, None);
    world.add_clients(10, 1, MIB, None);
    assert_eq!(world.run(600), 0);
}

#[test]
fn a_router_that_does_not_answer_is_dialed_ever_more_rarely_and_hides_no_other() {
    let mut world = World::new(1, &[AMPLE]);
    world.add_clients(10, 0, MIB, None);
    world.add_router(AMPLE).answers = false;
    world.add_router(AMPLE).takes_clients = false;
    world.add_router(AMPLE);
    world.run(1_200);
    assert_eq!(world.counts(), [5, 0, 0, 5]);
    let before = world.dials;
    world.run(1_200);
    assert!(world.dials - before <= 10 * 2, "{}", world.dials - before);

    world.routers[1].answers = true;
    world.run(700);
    assert_eq!(world.counts()[1], 3);
}

#[test]
fn clients_spread_within_their_zone_and_over_all_routers_without_one() {
    let mut world = World::new(1, &[AMPLE; 2]);
    world.add_clients(8, 0, MIB, Some("b"));
    world.add_clients(1, 0, 0, Some("b"));
    world.run(60);
    assert_eq!(world.counts(), [5, 4]);

    world.add_router(AMPLE).zone = "b";
    world.run(10);
    assert_eq!(world.counts(), [0, 0, 9]);
    assert_eq!(world.run(60), 0);
    world.add_router(AMPLE).zone = "b";
    world.run(60);
    assert_eq!(world.counts(), [0, 0, 5, 4]);
}

#[test]
fn a_client_does_not_return_at_once_to_a_router_of_its_zone_that_has_failed() {
    let mut world = World::new(1, &[AMPLE]);
    world.add_router(AMPLE).zone = "b";
    world.add_clients(1, 0, 0, Some("b"));
    for _ in 0..20 {
        world.clients[0].spread.shun(world.now, "1");
    }
    assert_eq!((world.run(9), world.run(8)), (0, 1));
}
