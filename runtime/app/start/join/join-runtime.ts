/** The entry to `joinRuntime`. Its code loads with the first call, so that programs which use `start` don't wait for it. */

import type { JoinedRuntime } from './joined-runtime.ts';
import type { JoinOptions } from './succession.ts';

export type { JoinedRuntime, Role } from './joined-runtime.ts';
export type { JoinOptions } from './succession.ts';

/**
 * Shares a data directory with other processes of this user and machine. If no process has it, this one starts the runtime and is
 * the owner. Otherwise it is a guest: its calls go to the owner. When the owner stops or dies, the newest guest takes over.
 * @throws the errors of `start`, also as a guest; DataDirectoryError for another user's directory, or an incompatible owner
 */
export async function joinRuntime(options: JoinOptions = {}): Promise<JoinedRuntime> {
  const [{ JoinedRuntime }, { Succession }] = await Promise.all([
    import('./joined-runtime.ts'),
    import('./succession.ts'),
  ]);
  return await new JoinedRuntime(await Succession.enter(options, null)).join(options.signal);
}
