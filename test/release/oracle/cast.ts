/** Builds a plan's definitions. Their functions count their calls in memory that the app's thread shares with its workers. */

import type { PipelineDefinition } from 'threadkeeper/streams';
import type { Build } from './build.ts';
import { FUNCTION_NAMES, type Setting } from './functions.ts';
import type { Definition, Half, Plan } from './plan.ts';
import { addSteps } from './steps.ts';

/** The name under which a worker thread finds its `Script` in the environment data. */
export const SCRIPT = 'oracle script';
const ON_THREADS = new URL('./cast-on-threads.js', import.meta.url);

/** All that a thread needs to build the same definitions. */
export interface Script {
  readonly root: string;
  readonly half: Half;
  readonly parts: readonly (Pick<Definition, 'name' | 'steps' | 'unitMs' | 'size' | 'threads'> & Cells)[];
}

interface Cells {
  readonly broken: Int32Array;
  /** By step, and then by function. */
  readonly calls: Int32Array;
}

/** The plan's definitions, as they are built. */
export interface Cast {
  readonly handlers: readonly PipelineDefinition[];
  readonly settings: readonly Setting[];
  /** How often each function of the definition at this position has run since the last call. */
  takeCalls?(at: number): Record<string, number>;
}

export function scriptOf(root: string, { definitions }: Plan, half: Half): Script {
  const cells = (count: number) => new Int32Array(new SharedArrayBuffer(count * Int32Array.BYTES_PER_ELEMENT));
  const parts = definitions.map(({ name, steps, unitMs, size, threads }) => ({
    ...{ name, steps, unitMs, size, threads },
    broken: cells(1),
    calls: cells(steps.length * FUNCTION_NAMES.length),
  }));
  return { root, half, parts };
}

export function castOf(build: Pick<Build, 'plugin' | 'streams'>, { half, parts }: Script): Cast {
  const settings = parts.map(settingOf);
  const handlers = parts.map(({ name, steps, threads }, at) =>
    build.streams.definePipeline(
      name,
      (from) => addSteps(from, steps, build, settings[at] as Setting),
      threads[half] === 0 ? undefined : { threads: threads[half], file: ON_THREADS },
    ),
  );
  return { handlers, settings, takeCalls: (at) => takeCalls(parts[at]?.calls ?? new Int32Array()) };
}

function settingOf({ unitMs, size, broken, calls }: Script['parts'][number]): Setting {
  return {
    unitMs,
    size,
    get isBroken() {
      return Atomics.load(broken, 0) === 1;
    },
    set isBroken(isBroken) {
      Atomics.store(broken, 0, Number(isBroken));
    },
    onCall: (step, name) => void Atomics.add(calls, step * FUNCTION_NAMES.length + FUNCTION_NAMES.indexOf(name), 1),
  };
}

/** By names such as `most in s3`. */
function takeCalls(calls: Int32Array): Record<string, number> {
  const { length } = FUNCTION_NAMES;
  const counts = Array.from(calls.keys(), (at) => [at, Atomics.exchange(calls, at, 0)] as const);
  const made = counts.filter(([, count]) => count > 0);
  return Object.fromEntries(
    made.map(([at, count]) => [`${FUNCTION_NAMES[at % length]} in s${Math.floor(at / length)}`, count]),
  );
}
