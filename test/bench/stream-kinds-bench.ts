/** Each kind of step and of long operation beside the last release, on trips of taxis that no other benchmark has. */

import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { moduleUrl } from '../../runtime/kit/own-files.ts';
import { startApacheKafka } from '../support/apache-kafka.ts';
import { builtRelease, THIS_CHECKOUT } from '../support/releases.ts';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';
import { KINDS, type Kind } from './stream-kinds/kinds.ts';

const SIDE = fileURLToPath(moduleUrl('./stream-kinds/side.ts', import.meta.url));
const SIZES = { small: 2000, large: 50_000 };
const SITES = ['log', 'kafka'];

interface Load {
  readonly kind: Kind;
  readonly events: number;
  readonly brokers: string | undefined;
}

export async function streamKindsBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  /** `--only` narrows each list of which it names a member. */
  const chosen = <Name extends string>(names: readonly Name[]): readonly Name[] => {
    const named = names.filter((name) => options.only.split('|').includes(name));
    return named.length > 0 ? named : names;
  };
  const checkouts = [THIS_CHECKOUT, await builtRelease(options.baseline)];
  const rows = [['µs of processor time for each event', 'topic', 'events', 'ours', 'the last release']];
  for (const site of chosen(SITES)) {
    const broker = site === 'kafka' ? await startApacheKafka() : null;
    try {
      for (const kind of chosen(KINDS).filter((one) => one !== 'kit' || broker === null))
        for (const size of chosen(['small', 'large'] as const)) {
          const load = { kind, events: SIZES[size], brokers: broker?.address };
          rows.push([kind, site, load.events.toLocaleString('en'), ...(await compare(load, checkouts, options))]);
          process.stderr.write(`${rows.at(-1)?.join('  ')}\n`);
        }
    } finally {
      await broker?.stop();
    }
  }
  const text = ['## Kinds of steps', showConditions(taken), markdownTable(rows)].join('\n\n');
  process.stdout.write(`${text}\n`);
  if (options.record) recordSection('stream-kinds', text);
}

/** The sides take turns. */
async function compare(load: Load, checkouts: readonly string[], options: BenchOptions): Promise<readonly string[]> {
  const samples = checkouts.map((): number[] => []);
  for (let round = 0; round < options.repeats; round += 1)
    for (const [at, checkout] of checkouts.entries()) samples[at]?.push(await measure(load, checkout, options));
  return samples.map((values) => showSpread(spreadOf(values)));
}

async function measure({ kind, events, brokers }: Load, checkout: string, options: BenchOptions): Promise<number> {
  const cwd = mkdtempSync(join(options.directory, 'threadkeeper-stream-kinds-'));
  try {
    const args = [SIDE, kind, `${events}`, ...(brokers === undefined ? [] : [brokers])];
    const env = { ...process.env, TK_BENCH_CHECKOUT: checkout };
    return Number((await promisify(execFile)(process.execPath, args, { cwd, env })).stdout);
  } finally {
    rmSync(cwd, { recursive: true });
  }
}
