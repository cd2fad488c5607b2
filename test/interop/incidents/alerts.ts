/** Feeds scrapes to promtool, which evaluates the shipped rules on them. */

import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { assert } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { SCRAPE_MS } from './stage.ts';

const PROMTOOL = resolve(import.meta.dirname, '../../../monitoring/promtool');
const RULES = resolve(import.meta.dirname, '../../../../examples/monitoring/prometheus-rules.yml');
const TARGET = 'job="threadkeeper",instance="worker"';

export interface Expected {
  /** The index of a scrape. */
  readonly at: number;
  /** A query on `ALERTS`, and the names of the alerts that it finds. */
  readonly query: string;
  readonly alerts: readonly string[];
}

export function assertAlerts(scrapes: readonly (string | null)[], expected: readonly Expected[]): void {
  assert.ok(existsSync(PROMTOOL), 'run test/interop/monitoring/install first');
  const interval = `${SCRAPE_MS}ms`;
  const checks = expected.map(({ at, query, alerts }) => ({
    expr: `group by (alertname) (${query})`,
    eval_time: `${at * SCRAPE_MS}ms`,
    exp_samples: alerts.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 })),
  }));
  const tests = [{ interval, input_series: seriesOf(scrapes), promql_expr_test: checks }];
  const directory = makeTemporaryDirectory('alerts');
  const file = join(directory.path, 'test.yml');
  writeFileSync(file, JSON.stringify({ rule_files: [RULES], evaluation_interval: interval, tests }));
  const { status, stdout, stderr } = spawnSync(PROMTOOL, ['test', 'rules', file], { encoding: 'utf8' });
  directory.remove();
  assert.is(status, 0, stdout + stderr);
}

/** Like Prometheus, it adds `up` and the target's labels, and ends a series that a scrape lacks. */
function seriesOf(scrapes: readonly (string | null)[]) {
  const used = new Set(readFileSync(RULES, 'utf8').match(/\w+/g));
  const all = new Map<string, string[]>();
  for (const [at, scrape] of scrapes.entries()) {
    const lines = scrape === null ? 'up 0' : `up 1\n${scrape}`;
    for (const [, name = '', labels = '', value = ''] of lines.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)) {
      if (!used.has(name)) continue;
      const series = `${name}{${TARGET},${labels.replace(',pipeline=""', '')}}`;
      const values = all.get(series) ?? scrapes.map(() => 'stale');
      all.set(series, values.with(at, value));
    }
  }
  return Array.from(all, ([series, values]) => ({ series, values: values.join(' ') }));
}
