/**
 * A host that listens to SIGINT and not to SIGTERM has its own plan for Ctrl-C, such as finishing its queue. So all work continues, and
 * the apps end only once none is left:
 *
 *     the host has closed a port               ──▶ they wind down, because it may still have requests
 *     nothing else keeps the process alive     ──▶ they stop
 *     otherwise                                ──▶ they run on, with their schedules and delays
 *
 * The first rule also ends an app whose plugins hold connections without `markAsOwn`, which we cannot tell from the host's.
 */

import { Server } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { monotonicMs } from '../../../kit/clock.ts';
import type { Log } from '../../../kit/logger.ts';
import { describeOpenHandles } from '../../../kit/open-handles.ts';
import { activeHandles, releaseOwnHandles } from '../../../kit/own-handles.ts';

export interface InterruptedApp {
  readonly log: Log;
  /** Never rejects. */
  hasWork(): Promise<boolean>;
  /** Whether the host waits for a call, or for what it has subscribed to since that time. */
  isAwaited(sinceMs: number): boolean;
}

const POLL_MS = 50;
/** Work that moves from one step to the next is not counted for a moment. So an app is idle only after this many polls. */
const IDLE_POLLS = 10;
/** After this many, the log says what keeps the process alive. */
const SILENT_POLLS = 40;
/** Node.js needs one turn of its event loop to find that nothing is left. */
const RELEASE_MS = 10;

/**
 * The apps end together, because the work of one may call another.
 * @param apps  those that run, which may change meanwhile
 * @returns how they should end; null if the host has stopped them
 */
export async function untilHostIsDone(apps: ReadonlySet<InterruptedApp>): Promise<'wind down' | 'stop' | null> {
  const signalledMs = monotonicMs();
  const hasClosedPort = watchPorts();
  const hasWork = async () => (await Promise.all(Array.from(apps, (app) => app.hasWork()))).includes(true);
  const isAwaited = () => [...apps].some((app) => app.isAwaited(signalledMs));
  const tell = (text: string): void => {
    for (const { log } of apps) log('info', `SIGINT: ${text}`);
  };

  tell('your program handles it, so the app keeps running until you call app.stop(), or until both are done');
  let hasTold = false;
  for (let idlePolls = 0; apps.size > 0; await pause(POLL_MS, undefined, { ref: false })) {
    idlePolls = (await hasWork()) ? 0 : idlePolls + 1;
    if (idlePolls < IDLE_POLLS) continue;
    if (hasClosedPort()) return 'wind down';
    if (isAwaited()) continue;
    // The host's last timer may start work just before it ends.
    if ((await wouldExitWithoutUs()) && !isAwaited() && !(await hasWork())) return 'stop';
    if (hasTold || idlePolls < SILENT_POLLS) continue;
    tell(
      `no work is left, but your program or a plugin still has ${describeOthersHandles()}. To end the app, call app.stop()`,
    );
    hasTold = true;
  }
  return null;
}

function wouldExitWithoutUs(): Promise<boolean> {
  return new Promise((resolve) => {
    const holdAgain = releaseOwnHandles();
    const end = (wouldExit: boolean): void => {
      holdAgain();
      clearTimeout(timer);
      process.off('beforeExit', onEmptyLoop);
      resolve(wouldExit);
    };
    const onEmptyLoop = (): void => end(true);
    const timer = setTimeout(end, RELEASE_MS, false).unref();
    process.prependListener('beforeExit', onEmptyLoop);
  });
}

function describeOthersHandles(): string {
  const holdAgain = releaseOwnHandles();
  const text = describeOpenHandles();
  holdAgain();
  return text;
}

/** @returns a function that tells whether a port has closed since this call */
function watchPorts(): () => boolean {
  // A path may be one of our own sockets, which close at each handover.
  const servers = activeHandles()
    .filter((handle) => handle instanceof Server)
    .filter((server) => typeof server.address() !== 'string');
  return () => servers.some(({ listening }) => !listening);
}
