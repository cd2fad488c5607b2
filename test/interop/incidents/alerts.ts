/** Feeds scrapes to promtool, which evaluates the shipped rules on them. */

import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { FINDING_KINDS } from '../../../core/kit/findings/kinds.ts';
import { assert } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { SCRAPE_MS } from './stage.ts';

const PROMTOOL = resolve(import.meta.dirname, '../../../monitoring/promtool');
const EXAMPLES = resolve(import.meta.dirname, '../../../../examples/monitoring');
const FIRING = 'ALERTS{alertstate="firing"}';

/** The text of each scrape of one target, or null if it has failed. */
type Scrapes = readonly (string | null)[];

export interface Expected {
  /** The index of a scrape. */
  readonly at: number;
  /** A query on `ALERTS`, and the names of the alerts that it finds. */
  readonly query: string;
  readonly alerts: readonly string[];
}

/** Asks prometheus-rules.yml. */
export function assertAlerts(scrapes: Scrapes, expected: readonly Expected[]): void {
  const checks = expected.map(({ at, query, alerts }) =>
    checkOf(
      at,
      `group by (alertname) (${query})`,
      alerts.map((name) => `alertname="${name}"`),
    ),
  );
  evaluate('prometheus-rules.yml', [scrapes], checks);
}

export interface ExpectedIncidents {
  /** The code of each subject's alert. No other subject ever has one, and none has two at once. */
  readonly causes: Readonly<Record<string, string>>;
  /** All of them fire from the first of these scrapes to the second, without a break. */
  readonly firing?: readonly [from: number, to: number];
}

/** Asks prometheus-incidents.yml. The app is at rest in the end, so its last scrape also stands for the next minutes, when no alert is left. */
export function assertIncidents(targets: readonly Scrapes[], { causes, firing }: ExpectedIncidents): void {
  const padded = targets.map((scrapes) => [...scrapes, ...Array(120_000 / SCRAPE_MS).fill(scrapes.at(-1))]);
  const end = Math.min(...padded.map(({ length }) => length)) - 1;
  const subjects = Object.keys(causes).map((subject) => `subject="${subject}"`);
  const alerts = Object.entries(causes).map(([subject, code]) => {
    const isWarning = Reflect.get(FINDING_KINDS, code)?.level === 'warn';
    return `subject="${subject}",code="${code}",severity="${isWarning ? 'warning' : 'critical'}"`;
  });
  const [from, to] = firing ?? [1, 0];
  assert.ok(firing === undefined || from <= to);
  evaluate('prometheus-incidents.yml', padded, [
    ...Array.from({ length: to - from + 1 }, (_, at) =>
      checkOf(from + at, `count by (subject, code, severity) (${FIRING})`, alerts),
    ),
    checkOf(end, `max_over_time(count by (subject) (${FIRING})[2h:${SCRAPE_MS}ms])`, subjects),
    checkOf(end, FIRING, []),
  ]);
}

/** The query has to give 1 for each of these sets of labels, and nothing else. */
export function checkOf(at: number, expr: string, labels: readonly string[]): object {
  return {
    expr,
    eval_time: `${at * SCRAPE_MS}ms`,
    exp_samples: labels.map((one) => ({ labels: `{${one}}`, value: 1 })),
  };
}

function evaluate(name: string, targets: readonly Scrapes[], checks: readonly object[]): void {
  const used = new Set(readFileSync(join(EXAMPLES, name), 'utf8').match(/\w+/g));
  const series = targets.flatMap((scrapes, at) => seriesOf(scrapes, `job="threadkeeper",instance="${at + 1}"`, used));
  assertRules(name, series, checks);
}

/** @param series  in promtool's notation, with one value for each scrape */
export function assertRules(name: string, series: readonly object[], checks: readonly object[]): void {
  assert.ok(existsSync(PROMTOOL), 'run test/interop/monitoring/install first');
  const rules = join(EXAMPLES, name);
  const interval = `${SCRAPE_MS}ms`;
  const tests = [{ interval, input_series: series, promql_expr_test: checks }];
  const directory = makeTemporaryDirectory('alerts');
  const file = join(directory.path, 'test.yml');
  writeFileSync(file, JSON.stringify({ rule_files: [rules], evaluation_interval: interval, tests }));
  const { status, stdout, stderr } = spawnSync(PROMTOOL, ['test', 'rules', file], { encoding: 'utf8' });
  directory.remove();
  assert.is(status, 0, stdout + stderr);
}

/** Like Prometheus, it adds `up` and the target's labels, and ends a series that a scrape lacks. */
function seriesOf(scrapes: Scrapes, target: string, used: ReadonlySet<string>) {
  const all = new Map<string, string[]>();
  for (const [at, scrape] of scrapes.entries()) {
    const lines = scrape === null ? 'up 0' : `up 1\n${scrape}`;
    for (const [, name = '', labels = '', value = ''] of lines.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)) {
      if (!used.has(name)) continue;
      const series = `${name}{${target},${labels.replace(',pipeline=""', '')}}`;
      const values = all.get(series) ?? scrapes.map(() => 'stale');
      all.set(series, values.with(at, value));
    }
  }
  return Array.from(all, ([series, values]) => ({ series, values: values.join(' ') }));
}
