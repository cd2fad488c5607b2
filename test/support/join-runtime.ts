/** Shares a data directory as `defineApp` and `start --join` do, but at once, any number of times in a process, and with its role in view. */

import { JoinedRuntime } from '../../runtime/app/start/join/joined-runtime.ts';
import { type JoinOptions, Succession } from '../../runtime/app/start/join/succession.ts';

export type { JoinedRuntime, Role } from '../../runtime/app/start/join/joined-runtime.ts';
export type { JoinOptions };

export async function joinRuntime(options: JoinOptions = {}): Promise<JoinedRuntime> {
  return await new JoinedRuntime(await Succession.enter(options, null)).join(options.signal);
}
