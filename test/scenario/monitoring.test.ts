/**
 * The dashboard and the alerts of examples/monitoring, and the metrics that the manual names, against the real `/metrics` of a
 * runtime with replicas and of one that connects to them.
 */

import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { defaultLoaders } from 'cosmiconfig';
import { finding } from '../../core/kit/findings/finding.ts';
import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import {
  backupFamilies,
  connectedFamilies,
  eventLogFamilies,
} from '../../runtime/ensemble/admin/metrics/prometheus.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { manualPages } from '../support/page-files.ts';
import { parsePrometheusText } from '../support/prometheus-text.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/monitoring');

const ROOT = resolve(import.meta.dirname, '../../..');
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');

interface Query {
  readonly title: string;
  readonly expr: string;
  /** What shows the result, with the names of labels in it. */
  readonly text: string;
}

interface Dashboard {
  readonly uid?: string;
  readonly templating: { readonly list: readonly { readonly name: string; readonly definition?: string }[] };
  readonly panels: readonly {
    readonly id: number;
    readonly title: string;
    readonly targets?: readonly { readonly expr: string; readonly legendFormat: string }[];
  }[];
}

interface Rule {
  readonly alert: string;
  readonly expr: string;
  readonly for?: string;
  readonly labels: { readonly severity: string };
  readonly annotations: { readonly summary: string; readonly description: string };
}

const dashboardText = read('examples/monitoring/grafana-dashboard.json');
const dashboard: Dashboard = JSON.parse(dashboardText);
const rulesText = read('examples/monitoring/prometheus-rules.yml');
const { groups }: { readonly groups: readonly { readonly name: string; readonly rules: readonly Rule[] }[] } =
  defaultLoaders['.yaml']('prometheus-rules.yml', rulesText);
const rules = groups.flatMap((group) => group.rules);

const queries: readonly Query[] = [
  ...dashboard.panels.flatMap(({ title, targets = [] }) =>
    targets.map(({ expr, legendFormat }) => ({ title, expr, text: legendFormat })),
  ),
  ...rules.map(({ alert, expr, annotations }) => ({
    title: alert,
    expr,
    text: annotations.summary + annotations.description,
  })),
];

interface Sample {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
}

/** Prometheus gives these to every sample, and makes `up` itself. */
const TARGET_LABELS = { job: 'threadkeeper', instance: 'localhost:8080' };
const samples: Sample[] = [{ name: 'up', labels: TARGET_LABELS }];

async function scrape(port: number | null): Promise<readonly Sample[]> {
  const families = parsePrometheusText(await (await fetch(`http://127.0.0.1:${port}/metrics`)).text());
  return [...families.values()].flatMap((family) =>
    [...family.samples.keys()].map((sample) => {
      const [name = ''] = sample.split('{', 1);
      const labels = [...sample.matchAll(/(\w+)="([^"]*)"/g)].map(([, label = '', value = '']) => [label, value]);
      return { name, labels: { ...TARGET_LABELS, ...Object.fromEntries(labels) } };
    }),
  );
}

/** Some metrics have samples only while something is wrong. */
function samplesOfTrouble(runtime: Runtime): readonly Sample[] {
  const pipelines = runtime.pipelines.status().pipelines.map((one) => ({ ...one, discarded: { late: 1 } }));
  const damaged = [{ topic: 'orders', partition: 0, stoppedFor: 'a test', losses: [] }];
  const counts = { transactions: 0, marks: 0, moveRounds: 0, movedPartitions: 0, movePauseMs: 0 };
  const largest = [{ name: 'topic orders', topic: 'orders', bytes: 9, fix: 'a test' }];
  const disk = { state: 'low', freeBytes: 1, totalBytes: 10, problem: 'a test', largest } as const;
  const families = [
    ...connectedFamilies(
      {
        replicas: [],
        ageMs: 0,
        silentMs: 0,
        pipelines,
        topics: [],
        findings: [finding('no-worker', 'a test'), finding('backlog', 'a test')],
      },
      true,
    ),
    ...backupFamilies({
      to: 'a folder',
      safeAtMs: null,
      ageMs: 0,
      isLate: false,
      problem: null,
      requests: 0,
      sentBytes: 0,
    }),
    ...eventLogFamilies({ ...counts, damaged, disk, topics: [], groups: [] }),
  ];
  return families
    .filter(({ name }) => name === 'threadkeeper_finding' || !samples.some((sample) => sample.name === name))
    .flatMap(({ name, samples }) => samples.map(({ labels }) => ({ name, labels: { ...TARGET_LABELS, ...labels } })));
}

const runtimes: Runtime[] = [];
t.after(async () => {
  for (const runtime of runtimes.reverse()) await runtime.close();
});
t.before(async () => {
  let handled = 0;
  const handler = { use: () => void handled++ };
  const log = () => undefined;
  const mail = defineJob({ name: 'mail', run() {} });
  const runtime = await start({
    config: {
      ensemble: { inMemory: true, clientPort: 0, adminPort: 0 },
      pipelines: [
        { name: 'billing', topic: 'orders', propagator: { use: 'log' }, handler },
        { name: 'mail', topic: 'mail', propagator: { use: 'log' }, handler: mail },
        {
          name: 'all',
          topic: 'all',
          propagator: { use: 'log' },
          generator: { use: 'merge', options: { inputs: [{ topic: 'orders' }] } },
        },
        {
          name: 'daily',
          topic: 'sales',
          propagator: { use: 'log' },
          operators: [{ use: 'window', options: { days: {} } }],
          to: 'orders',
        },
      ],
    },
    log,
  });
  runtimes.push(runtime);
  await runtime.publish('orders', [{ type: 'order' }]);
  await eventually(() => handled === 1);
  // An open window and a late event give each metric of a stream a sample.
  await runtime.publish('sales', [{ type: 'sale' }, { type: 'sale', time: '2020-01-01T00:00:00Z' }]);
  await runtime.catchUp('daily');
  const mails = runsOf(runtime, mail);
  await mails.result((await mails.start(null)).key);
  const { replicas } = await runtime.status();
  // A busy main thread may miss its time to report on pipelines.
  await eventually(async () => {
    const pages = await Promise.all(replicas.map(({ adminPort }) => scrape(adminPort)));
    const isWhole = pages.flat().some(({ labels }) => Object.values(labels).includes('billing'));
    if (isWhole) samples.push(...pages.flat());
    return isWhole;
  });
  const [adminPort = 0] = await findFreePorts(1);
  const connect = `127.0.0.1:${replicas[0]?.clientPort}/other`;
  runtimes.push(await start({ config: { ensemble: { connect, adminPort } }, log }));
  samples.push(...(await scrape(adminPort)));
  samples.push(...samplesOfTrouble(runtime));
});

const GROUPING = /\b(?:by|on|without|ignoring)\s*\(([^)]*)\)/g;
const OPERATORS = new Set(['and', 'or', 'unless', 'bool']);

interface Selector {
  readonly name: string;
  readonly matchers: readonly { readonly label: string; readonly operator: string; readonly value: string }[];
}

/** What an expression of PromQL reads: names that no parenthesis follows, with the conditions in braces. */
function parseQuery(expr: string): { readonly selectors: readonly Selector[]; readonly grouping: readonly string[] } {
  const grouping = [...expr.matchAll(GROUPING)].flatMap(([, labels = '']) => labels.split(/\s*,\s*/));
  const operands = expr.replace(GROUPING, '').replace(/\[[^\]]*\]/g, '');
  const selectors = [...operands.matchAll(/\b([a-z_:][\w:]*)\b(?!\s*\()(?:\{([^}]*)\})?/gi)]
    .filter(([, name = '']) => !OPERATORS.has(name))
    .map(([, name = '', conditions = '']) => ({
      name,
      matchers: [...conditions.matchAll(/(\w+)\s*(=~|!~|!=|=)\s*"([^"]*)"/g)].map(
        ([, label = '', operator = '', value = '']) => ({ label, operator, value }),
      ),
    }));
  return { selectors, grouping };
}

function select({ name, matchers }: Selector): readonly Sample[] {
  return samples.filter(
    (sample) =>
      sample.name === name &&
      matchers.every(({ label, operator, value }) => {
        const seen = sample.labels[label];
        if (seen === undefined) return false;
        if (value.startsWith('$')) return true;
        const isEqual = operator.endsWith('~') ? new RegExp(`^(?:${value})$`).test(seen) : seen === value;
        return isEqual !== operator.startsWith('!');
      }),
  );
}

t('every query of the dashboard and the alerts finds its metrics, with the labels that it uses and shows', () => {
  assert.ok(queries.length > 40);
  const problems = queries.flatMap(({ title, expr, text }) => {
    const { selectors, grouping } = parseQuery(expr);
    const found = selectors.map((selector) => ({ selector, selected: select(selector) }));
    const missing = found.filter(({ selected }) => selected.length === 0).map(({ selector }) => selector.name);
    const labels = new Set(found.flatMap(({ selected }) => selected.flatMap((sample) => Object.keys(sample.labels))));
    // An aggregation leaves only the labels that it names.
    const left = /\b(?:sum|max|min)\b/.test(expr) ? new Set(grouping) : labels;
    const shown = [...text.matchAll(/\{\{\s*(?:\$labels\.)?(\w+)\s*\}\}/g)].map(([, label = '']) => label);
    return [
      ...(selectors.length === 0 ? ['no metric'] : missing),
      ...grouping.filter((label) => !labels.has(label)),
      ...shown.filter((label) => !left.has(label)),
    ].map((problem) => `${title}: ${problem}`);
  });
  assert.equal(problems, []);
});

t('the dashboard takes its data source from a variable, and its jobs from metrics that exist', () => {
  assert.is(dashboard.uid, undefined);
  assert.match(dashboardText, /"uid": "\$\{datasource\}"/);
  assert.not.match(dashboardText, /"uid": "(?!\$\{datasource\}")/);
  const [datasource, jobs] = dashboard.templating.list;
  assert.equal([datasource?.name, jobs?.name], ['datasource', 'job']);
  const [, names = ''] = /__name__=~"([^"]+)"/.exec(jobs?.definition ?? '') ?? [];
  for (const name of names.split('|')) assert.ok(select({ name, matchers: [] }).length > 0, name);
  assert.is(new Set(dashboard.panels.map(({ id }) => id)).size, dashboard.panels.length);
});

t('every alert has a severity and a next step, and the manual lists what they watch', () => {
  const guide = read('examples/monitoring/README.md');
  for (const { alert, labels, annotations, for: duration = '0s' } of rules) {
    assert.match(labels.severity, /^(critical|warning)$/);
    assert.match(duration, /^\d+[sm]$/);
    assert.ok(annotations.summary.length > 0 && annotations.description.length > 0, alert);
    assert.ok(guide.includes(`| \`${alert}\` |`), `the README says what to do for ${alert}`);
  }
  const [, table = ''] = /worth an alert[^\n]*\n\n([\s\S]*?)\n\n/.exec(guide) ?? [];
  const listed = [...table.matchAll(/^\| `(\w+)`/gm)].map(([, name = '']) => name);
  const watched = rules.flatMap(({ expr }) => parseQuery(expr).selectors.map(({ name }) => name));
  assert.equal(listed.sort(), [...new Set(watched)].sort());
});

t('a web process on an external ensemble reports that its worker is gone, and stays ready', async () => {
  const [adminPort = 0] = await findFreePorts(1);
  const connect = `${runtimes[0]?.connectString}/shop`;
  const pipelines = [{ name: 'billing', topic: 'orders', handler: { use: () => {} } }];
  const worker = await start({ config: { ensemble: { connect }, propagator: 'memory', pipelines }, log() {} });
  const web = await start({ config: { ensemble: { connect, adminPort } }, pipelines: false, log() {} });
  runtimes.push(worker, web);
  const lacksWorker = async () => (await web.status()).findings?.some(({ code }) => code === 'no-worker');
  assert.is(await lacksWorker(), false);
  await worker.close();
  await eventually(lacksWorker);
  await eventually(async () => (await scrape(adminPort)).some(({ labels }) => labels.code === 'no-worker'));
  assert.is((await fetch(`http://127.0.0.1:${adminPort}/readyz`)).status, 200);
});

t('metrics that the manual names exist', () => {
  const named = manualPages().flatMap((page) => read(page).match(/\bthreadkeeper_[a-z_]+[a-z]\b/g) ?? []);
  assert.ok(named.length > 5);
  assert.equal(
    named.filter((name) => select({ name, matchers: [] }).length === 0),
    [],
  );
});

t.run();
