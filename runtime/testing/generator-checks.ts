/**
 * Contract tests for generators, for any test runner. Each check begins with a connected generator, sends messages to its source,
 * and looks for them in the topic. Only an orderly restart must repeat none: a source may send again what has waited for long.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { checkOptionNames } from '../../core/kit/option-names.ts';
import { type BrokerControl, duringOutage } from './broker-control.ts';
import { type CheckedGenerator, GeneratorBench, PIPELINE, type Traffic } from './generator-bench.ts';

/** One check of a generator. */
export interface GeneratorCheck {
  /** Describes the expected behavior. Use it as the test's title. */
  readonly name: string;
  /** Rejects if the check fails. The checks share your source, so run one at a time. */
  readonly run: () => Promise<void>;
}

/**
 * Returns the contract tests for a generator: a stop, a restart, a pause, a full topic, a crash, stops under traffic, and with `broker` an outage.
 *
 * @example
 * import { defineGenerator } from 'threadkeeper/plugin';
 * const rows = [];
 * const table = defineGenerator({
 *   name: 'table',
 *   async *generate(_options, { checkpoint, clock, signal }) {
 *     for (let next = checkpoint ?? 0; !signal.aborted; next += 1) {
 *       while (next === rows.length) await clock.wait(10, signal);
 *       yield { events: [{ type: 'row', data: rows[next] }], checkpoint: next + 1 };
 *     }
 *   },
 * });
 * const [first] = generatorChecks({ use: table, send: (ids) => rows.push(...ids) });
 * first?.name; // → 'stop: it ends while its source is quiet, and continues after a restart'
 * await first?.run();
 */
export function generatorChecks(generator: CheckedGenerator): readonly GeneratorCheck[] {
  checkOptionNames('generatorChecks', generator, ['use', 'options', 'send', 'guarantee', 'broker', 'withinMs']);
  const { send, broker, guarantee } = generator;
  if (typeof send !== 'function')
    throw new TypeError(`send: expected a function that adds messages to the source, found ${typeof send}`);
  const keepsMessages = guarantee !== 'at-most-once';
  const checks = {
    ...CHECKS,
    ...(keepsMessages && AT_LEAST_ONCE),
    ...(broker && outageChecks(broker, keepsMessages)),
    ...trafficChecks(keepsMessages),
  };
  return Object.entries(checks).map(([name, check]) => ({ name, run: () => runCheck(generator, check) }));
}

type Check = (bench: GeneratorBench) => Promise<void>;
type Checks = Readonly<Record<string, Check>>;

/** How long a pause, a full topic or an outage lasts. It gives a faulty generator the time to drop or acknowledge messages. */
const HOLD_MS = 500;
const KEEP_WHILE_WAITING = 'keep those that come while a yield waits';
const ACKNOWLEDGE_LATER = 'acknowledge them only after their yield has returned, or resume from a checkpoint';
const TRAFFIC: readonly Traffic[] = [0, 2, 10].flatMap((writeMs) => [
  { writeMs, outlastsSignal: true },
  { writeMs, outlastsSignal: false },
]);

const CHECKS: Checks = {
  'stop: it ends while its source is quiet, and continues after a restart': async (bench) => {
    await bench.send();
    await bench.assertNoneLost('yield an event for each');
    await bench.stop();
    await bench.start();
    await bench.untilConnected();
    bench.assertNoneRepeated('acknowledge them, or resume from a checkpoint');
  },

  'pause: it loses nothing': async (bench) => {
    await bench.pipelines.pause(PIPELINE);
    await bench.send();
    await sleep(HOLD_MS);
    await bench.send();
    await bench.pipelines.resume(PIPELINE);
    await bench.assertNoneLost(KEEP_WHILE_WAITING);
  },

  'full topic: it loses nothing': async (bench) => {
    await bench.sendToFullTopic();
    await bench.send();
    await sleep(HOLD_MS);
    bench.makeRoom();
    await bench.assertNoneLost(KEEP_WHILE_WAITING);
  },
};

const AT_LEAST_ONCE: Checks = {
  'restart: a stop during a yield loses nothing, and repeats nothing': async (bench) => {
    await bench.sendToFullTopic();
    await bench.stop();
    await bench.send();
    await bench.start();
    await bench.assertNoneLost(ACKNOWLEDGE_LATER);
    bench.assertNoneRepeated('acknowledge them also after the signal has aborted, or resume from a checkpoint');
  },

  'crash: what was yielded but not stored comes again': async (bench) => {
    await bench.sendToFullTopic();
    await sleep(HOLD_MS);
    await bench.crash();
    await bench.start();
    await bench.assertNoneLost(ACKNOWLEDGE_LATER);
  },
};

function outageChecks(broker: BrokerControl, keepsMessages: boolean): Checks {
  return {
    'outage: it continues once the broker is back': async (bench) => {
      if (keepsMessages) {
        // The broker goes down with one batch unacknowledged, and another unread.
        await bench.sendToFullTopic();
        await bench.send();
      }
      await duringOutage(broker, async () => {
        bench.makeRoom();
        await sleep(HOLD_MS);
      });
      await bench.untilConnected();
      await bench.send();
      await bench.assertNoneLost(ACKNOWLEDGE_LATER);
    },

    'outage: it stops and starts while the broker is down': async (bench) => {
      await duringOutage(broker, async () => {
        await bench.stop();
        await bench.start();
        await sleep(HOLD_MS);
      });
      await bench.untilConnected();
    },
  };
}

/** Whether a stop hangs depends on what the generator is doing just then, so one stop shows little. */
function trafficChecks(keepsMessages: boolean): Checks {
  return {
    'traffic: it ends at each of several stops while messages flow': async (bench) => {
      for (const traffic of [...TRAFFIC, ...TRAFFIC]) {
        await bench.restartDuring(traffic);
        if (!keepsMessages) await bench.untilConnected();
      }
      if (keepsMessages) await bench.assertNoneLost(ACKNOWLEDGE_LATER);
    },
  };
}

async function runCheck(generator: CheckedGenerator, check: Check): Promise<void> {
  const bench = new GeneratorBench(generator);
  try {
    await bench.start();
    await bench.untilConnected();
    await check(bench);
    await bench.stop();
  } finally {
    await bench.crash();
  }
}
