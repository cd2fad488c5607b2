/** How the runner's `--shake` reaches a process, and every thread and process that it starts. */
import { fileURLToPath } from 'node:url';

const PRELOAD = fileURLToPath(new URL('./shake-preload.cjs', import.meta.url));

/** The variables to add to a process's environment. */
export function shakingVariables(seed: string): Record<string, string> {
  const options = `--require ${JSON.stringify(PRELOAD)} ${process.env.NODE_OPTIONS ?? ''}`;
  return { SHAKE_SEED: seed, NODE_OPTIONS: options.trim() };
}
