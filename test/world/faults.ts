/** What goes wrong with processes and their computers. */

import type { Prng } from '../simulation/prng.ts';
import { type Mix, type Service, type StepKinds, stepKind, type World } from './contracts.ts';
import type { Computer, Disk } from './machine/contracts.ts';

const MIB = 2 ** 20;
/** How long a crash waits for its step. */
const AMBUSH_MS = 2000;

const pickCrash = (chance: Prng) => ({
  service: chance.below(2),
  atStep: chance.pick([0, 1, chance.between(1, 8), chance.between(1, 60)]),
  downMs: chance.pick([10, 500, chance.skewed(1000, 40_000)]),
});

function serviceOf({ site: { services } }: World, index: number): Service {
  return services[index % services.length] as Service;
}

/** Calls `crash` right before the computer's step of this number, which may be in the middle of a task. */
function ambush({ clock }: World, computer: Computer, step: number, crash: () => Promise<void>): Promise<void> {
  return new Promise((resolve) => {
    if (step === 0 || computer.beforeStep !== null) return resolve(crash());
    const strike = (): void => {
      cancel();
      computer.beforeStep = null;
      resolve(crash());
    };
    const cancel = clock.later(AMBUSH_MS, strike);
    let steps = 0;
    computer.beforeStep = () => ++steps === step && strike();
  });
}

async function cutPower({ site, clock, auditor }: World, computer: Computer, downMs: number): Promise<void> {
  const end = auditor.strike('power-cut', (thread) => thread.computer === computer);
  computer.cutPower();
  end();
  const there = site.services.filter((one) => one.computer === computer);
  await Promise.all(there.map((one) => one.restart('kill', () => clock.sleep(downMs))));
}

type Fillers = Set<{ readonly leftBytes: number }>;
/** The programs that fill each disk. When one ends, the others take its space. */
const FILLERS = new WeakMap<Disk, Fillers>();

function fill(disk: Disk, fillers: Fillers): void {
  const leftBytes = Math.min(...[...fillers].map((one) => one.leftBytes));
  disk.othersBytes = Math.max(0, disk.capacityBytes - disk.usedBytes - leftBytes);
}

/** Kafka refuses records that are over an hour ahead of its clock, and nothing in a story sets a clock right again. */
const AHEAD_MAX_MS = 3_500_000;

function setClocks({ auditor }: World, computers: readonly Computer[], wantedMs: number): void {
  const byMs = Math.min(wantedMs, ...computers.map(({ aheadMs }) => AHEAD_MAX_MS - aheadMs));
  if (byMs === 0) return;
  for (const computer of new Set(computers)) computer.aheadMs += byMs;
  auditor.hear({ type: 'clock', byMs });
}

/** Mostly with a right clock. One that is set back must end up behind the last write, so its downtime is short. */
function pickDowntime(chance: Prng, { site }: Mix) {
  // Stored timers wait for such a clock, and waiting is dear on Kafka.
  const back = {
    downMs: chance.between(100, 5000),
    byMs: -chance.between(16_000, site === 'log' ? 120_000 : 40_000),
  };
  const long = { downMs: chance.pick([4000, 25_000, 60_000, chance.between(60_000, 600_000)]), byMs: 0 };
  const forward = { downMs: chance.between(100, 5000), byMs: chance.between(20_000, 3_600_000) };
  return { how: chance.pick(['stop', 'kill'] as const), ...chance.pick([long, long, back, forward]) };
}

export const FAULTS: StepKinds = {
  /** Every process is down, and the clocks may be set meanwhile. The story waits for its end (story.ts). */
  downtime: stepKind({
    type: 'fault',
    pick: pickDowntime,
    async play({ how, downMs, byMs }, world) {
      const { services } = world.site;
      const computers = () => services.map(({ computer }) => computer);
      const over = world.clock.sleep(downMs).then(() => setClocks(world, computers(), byMs));
      await Promise.all(services.map((one) => one.restart(how, () => over)));
    },
  }),
  kill: stepKind({
    type: 'fault',
    weight: 2,
    pick: pickCrash,
    play({ service, atStep, downMs }, world) {
      const own = serviceOf(world, service);
      return ambush(world, own.computer, atStep, () => own.restart('kill', () => world.clock.sleep(downMs)));
    },
  }),
  'power-cut': stepKind({
    type: 'fault',
    weight: 2,
    pick: pickCrash,
    play({ service, atStep, downMs }, world) {
      const { computer } = serviceOf(world, service);
      return ambush(world, computer, atStep, () => cutPower(world, computer, downMs));
    },
  }),
  /** The main thread loses the responses to its writes and commits, which may have been applied. */
  'replica-crash': stepKind({
    type: 'fault',
    pick: pickCrash,
    play({ service, atStep, downMs }, world) {
      const own = serviceOf(world, service);
      return ambush(world, own.computer, atStep, async () => {
        const main = own.running?.host.thread;
        const workers = main?.workers.filter(({ isPooled }) => !isPooled) ?? [];
        const victim = workers[downMs % workers.length];
        if (victim === undefined) return;
        const end = world.auditor.strike('replica-crash', (thread) => thread === main);
        victim.kill();
        await world.clock.sleep(1000);
        end();
      });
    },
  }),
  /** Another program takes the space. The levels of a disk lie below some 20 MiB. */
  'full-disk': stepKind({
    type: 'fault',
    weight: 3,
    pick: (chance) => ({
      service: chance.below(2),
      leftBytes: chance.pick([
        0,
        chance.below(64 << 10),
        chance.below(3 * MIB),
        chance.below(5 * MIB),
        chance.below(20 * MIB),
      ]),
      ms: chance.pick([chance.skewed(200, 40_000), chance.between(5000, 15_000)]),
    }),
    async play({ service, leftBytes, ms }, world) {
      const { disk } = serviceOf(world, service).computer;
      const fillers = FILLERS.get(disk) ?? new Set();
      const own = { leftBytes };
      const end = world.auditor.strike('full-disk', ({ computer }) => computer.disk === disk);
      FILLERS.set(disk, fillers.add(own));
      fill(disk, fillers);
      await world.clock.sleep(ms);
      fillers.delete(own);
      fill(disk, fillers);
      end();
    },
  }),
  /** As with a suspended machine, or a long collection of garbage. */
  freeze: stepKind({
    type: 'fault',
    weight: 0.5,
    pick: (chance) => ({ service: chance.below(2), ms: chance.pick([300, 3000, chance.between(5000, 60_000)]) }),
    async play({ service, ms }, world) {
      const main = serviceOf(world, service).running?.host.thread;
      if (main === undefined) return;
      const end = world.auditor.strike('freeze', (thread) => thread === main);
      main.freeze(ms);
      await world.clock.sleep(ms);
      end();
    },
  }),
  /** The computer comes back from a power cut with a clock that is behind. */
  'wrong-clock': stepKind({
    type: 'fault',
    weight: 1.5,
    pick: (chance) => ({ service: chance.below(2), byMs: -chance.between(5000, 60_000) }),
    async play({ service, byMs }, world) {
      const { computer } = serviceOf(world, service);
      const restarted = cutPower(world, computer, 500);
      setClocks(world, [computer], byMs);
      await restarted;
    },
  }),
  'clock-jump': stepKind({
    type: 'fault',
    weight: 0.5,
    pick: (chance) => ({
      service: chance.below(2),
      byMs: chance.chance(0.5) ? -chance.skewed(100, 60_000) : chance.skewed(100, 3_600_000),
    }),
    async play({ service, byMs }, world) {
      setClocks(world, [serviceOf(world, service).computer], byMs);
      await world.clock.sleep(1000);
    },
  }),
};
