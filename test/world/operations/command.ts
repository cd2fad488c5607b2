/** Runs `threadkeeper …` as an operator would: in a process of its own, on the computer of a running one. */

import { runsOn } from '../app/pools.ts';
import { pipelinesOf } from '../app/program.ts';
import { describeThrown } from '../auditor/history.ts';
import { type Running, Violation, type World } from '../contracts.ts';
import type { Thread } from '../machine/contracts.ts';
import { operatorOf } from './operator.ts';
import { isRightRefusal } from './refusals.ts';

type Sockets = typeof import('../../../runtime/kit/admin/admin-sockets.ts');
type Client = typeof import('../../../runtime/kit/admin/admin-client.ts');
type Program = typeof import('../../../runtime/cli/program.ts');

const LOOK_MS = 200;
/** Far more than any outage, and the retries after it. */
const COMMAND_MS_MAX = 10 * 60_000;

/**
 * Waits until a process is ready, and sends the command there. The auditor judges a failure that refusals.ts does not list.
 * @returns whether it has succeeded. One that has not may still have had an effect
 */
export async function runCommand(world: World, words: readonly string[]): Promise<boolean> {
  const { auditor, clock } = world;
  const running = await readyProcess(world);
  const [command, began, wasMoving] = [words.join(' '), clock.nowMs, operatorOf(world).isMoving];
  const wasGuest = !takesCommands(running);
  world.note(`threadkeeper ${command}`);
  const { exitCode, output, code } = await execute(world, running.host.thread, words);
  // What it prints may excuse as much as a warning.
  for (const text of output.split('\n')) auditor.hear({ type: 'log', running, level: 'warn', text });
  if (exitCode === 0 || exitCode === null) return exitCode === 0;
  const situation = {
    history: auditor.history,
    isGuest: wasGuest || (running.isReady && !takesCommands(running)),
    topics: [
      ...pipelinesOf(world.mix, running.host.release.version).filter((name) =>
        runsOn(running.host.thread.computer, world.mix, name),
      ),
      ...Object.keys(world.mix.streams?.graph.partitions ?? {}),
    ],
    isStopping: !running.isReady,
    hasGrown: operatorOf(world).hasGrown,
    isMoving: wasMoving || operatorOf(world).isMoving,
  };
  if (!isRightRefusal(command, { error: output, code }, situation))
    auditor.hear({ type: 'failed', running, of: command, began, error: output, code });
  return false;
}

/** The exit code is null if a power cut has ended the command. */
async function execute(world: World, { computer, pid }: Thread, words: readonly string[]) {
  let output = '';
  const print = (text: string): void => {
    world.note(`command: ${text}`);
    output += text;
  };
  const thread = computer.spawn({ print });
  let code: string | undefined;
  watchErrors(thread, (error) => (code = describeThrown(error).code));
  const argv = ['node', 'threadkeeper', ...words, '--pid', String(pid)];
  const exitCode = await new Promise<number | null>((resolve, reject) => {
    thread.onEnd(() => resolve(null));
    thread.later(COMMAND_MS_MAX, () => reject(new Violation('a command ends', words.join(' '))));
    thread.load<Program>('runtime/cli/program.js').runProgram(argv, null).then(resolve, reject);
  });
  thread.kill();
  return { exitCode, output, code };
}

/** A command prints only its error's message. The code is taken from the client that asks the running process. */
function watchErrors(thread: Thread, onError: (error: unknown) => void): void {
  const { AdminClient } = thread.load<Client>('runtime/kit/admin/admin-client.js');
  const { connect } = AdminClient;
  const { ask, stream } = AdminClient.prototype;
  const report = (error: unknown): never => {
    onError(error);
    throw error;
  };
  AdminClient.connect = (...args) => connect(...args).catch(report);
  AdminClient.prototype.ask = function (...args) {
    return ask.apply(this, args).catch(report);
  };
  AdminClient.prototype.stream = async function* (...args) {
    try {
      yield* stream.apply(this, args);
    } catch (error) {
      report(error);
    }
  };
}

/** A guest in a data directory does not. */
function takesCommands({ host: { thread } }: Running): boolean {
  const sockets = thread.load<Sockets>('runtime/kit/admin/admin-sockets.js').listSockets();
  return sockets.some(({ pid }) => pid === thread.pid);
}

async function readyProcess({ site, clock }: World): Promise<Running> {
  for (;;) {
    const ready = site.services.flatMap(({ running }) => (running?.isReady && !running.host.isWeb ? running : []));
    const serving = ready.filter(takesCommands);
    if (ready.length > 0) return clock.chance.pick(serving.length > 0 ? serving : ready);
    await clock.sleep(LOOK_MS);
  }
}
