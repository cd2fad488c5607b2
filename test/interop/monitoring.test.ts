// timeout: 600s
/**
 * The service of docs/monitoring.md, from the packed package, with the real OpenTelemetry SDK, pino, Sentry and promtool.
 * monitoring/install brings those. The SDKs detect nothing and export nothing: they print what they would send.
 */

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { end, makeShop } from '../support/installed-shop.ts';
import { readPage } from '../support/page-files.ts';
import { parsePrometheusText } from '../support/prometheus-text.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('interop/monitoring');
const TOOLS = resolve(import.meta.dirname, '../../monitoring');
const SDKS = ['@opentelemetry/api', '@opentelemetry/sdk-node', '@sentry/node', 'pino'];
const PASSWORD = 'a long one';
const ROLES = ['worker', 'remote', 'guest'];
const RED = 2;

const PRINT_SPANS = `autoDetectResources: false, resourceDetectors: [], spanProcessors: [{
  onStart() {}, async forceFlush() {}, async shutdown() {},
  onEnd: (span) => console.log(JSON.stringify({ span: { name: span.name, ...span.spanContext(),
    status: span.status.code, stack: span.events[0]?.attributes['exception.stacktrace'] } })),
}],`;
const PRINT_REPORTS = `defaultIntegrations: false, transport: () => ({
  flush: async () => true,
  async send([, items]) {
    for (const [{ type }, report] of items) if (type === 'event') console.log(JSON.stringify({ report }));
    return {};
  },
}),`;
const ACTIVE = `active: trace.getActiveSpan()?.spanContext().spanId, role: propagation.getActiveBaggage()?.getEntry('role')?.value`;
const WITH_BAGGAGE = `propagation.setBaggage(context.active(), propagation.createBaggage({ role: { value: 'the ' + process.env.ROLE } }))`;
/** Added to the server: a consumer that fails, with a group and a topic for each process. */
const CONSUMER = `
const name = 'clicks-' + process.env.ROLE;
await trace.getTracer('shop').startActiveSpan(name, {}, ${WITH_BAGGAGE}, (span) => app.publish(name, { type: 'click' }).then(() => span.end()));
app.consume(name, { group: name, from: 'start' }, function countClick() {
  console.log(JSON.stringify({ msg: name, ${ACTIVE} }));
  throw new TypeError('no counter');
}).subscribe({ error() {} });
`;

type Span = Readonly<Record<'name' | 'traceId' | 'spanId' | 'stack', string>> & { readonly status: number };

interface Report {
  readonly tags: Readonly<Record<string, string>>;
  readonly exception: { values: { type: string; value: string; stacktrace: { frames: { function: string }[] } }[] };
}

/** What the processes have printed: spans, reports and pino's lines. */
const lines: ({ span?: Span; report?: Report } & Record<string, unknown>)[] = [];
const spans = (name: string) => lines.flatMap(({ span }) => (span?.name === name ? span : []));
const reports = (pipeline: string) => lines.flatMap(({ report }) => (report?.tags.pipeline === pipeline ? report : []));

const shop = makeShop('monitoring');
const [adminPort, uiPort, ...webPorts] = await findFreePorts(5);
const children: ChildProcess[] = [];
let signups = 0;

function edit(file: string, from: string, to: string): void {
  const path = join(shop.project, file);
  const text = readFileSync(path, 'utf8');
  assert.ok(text.includes(from), `${file} has ${from}`);
  writeFileSync(path, text.replace(from, to));
}

let installing: Promise<void> | undefined;

async function install(): Promise<void> {
  assert.ok(existsSync(join(TOOLS, 'promtool')), 'run test/interop/monitoring/install first');
  await shop.pack();
  writeFileSync(join(shop.project, 'package.json'), '{ "private": true }');
  await shop.add('../threadkeeper.tgz');
  for (const name of SDKS) {
    const link = join(shop.project, 'node_modules', name);
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(join(TOOLS, 'node_modules', name), link);
  }
  for (const path of ['docs/monitoring.md', 'examples/monitoring/README.md']) {
    for (const [name, text] of readPage(path).files) writeFileSync(join(shop.project, name), text);
  }
  edit('app.mjs', 'log: pino(),', '$& remote: { url: process.env.WORKER_URL, password: process.env.WORKER_PASSWORD },');
  const topics = Object.fromEntries(ROLES.map((role) => [`clicks-${role}`, {}]));
  const ensemble = { ui: { port: uiPort, password: PASSWORD } };
  writeFileSync(join(shop.project, '.threadkeeperrc.json'), JSON.stringify({ ensemble, topics }));
  edit('app.mjs', '8080', String(adminPort));
  edit('telemetry.mjs', 'new NodeSDK({', `$& ${PRINT_SPANS}`);
  edit('sentry.mjs', 'Sentry.init({', `$& ${PRINT_REPORTS}`);
  edit('server.mjs', 'await app.start();', `$& ${CONSUMER}`);
  edit('server.mjs', 'import { trace', 'import { context, propagation, trace');
  edit('server.mjs', "startActiveSpan('POST /signup',", `$& {}, ${WITH_BAGGAGE},`);
  edit('work.mjs', 'import', "import { propagation, trace } from '@opentelemetry/api';\nimport");
  edit('work.mjs', 'log.info({ to', `$&, ${ACTIVE}`);
  edit('work.mjs', "log.info('created'", `$&, { ${ACTIVE} }`);
}

async function serve(role: string, port: number | undefined): Promise<void> {
  // No server starts unless all edits were made.
  installing ??= install();
  await installing;
  const env = {
    ROLE: role,
    PORT: String(port),
    SENTRY_DSN: `http://key@127.0.0.1:${port}/1`,
    OTEL_TRACES_EXPORTER: 'none',
    OTEL_METRICS_EXPORTER: 'none',
    OTEL_LOGS_EXPORTER: 'none',
    ...(role === 'remote' && { WORKER_URL: `http://127.0.0.1:${uiPort}`, WORKER_PASSWORD: PASSWORD }),
  };
  const child = spawn(process.execPath, ['server.mjs'], {
    cwd: shop.project,
    env,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  children.push(child);
  let isListening = false;
  createInterface(child.stdout).on('line', (line) => {
    if (line.startsWith('{')) lines.push(JSON.parse(line));
    isListening ||= line === 'listening';
  });
  await eventually(() => isListening || child.exitCode !== null);
  assert.ok(isListening);
}

async function signUp(port: number | undefined, to: string): Promise<string> {
  return await (await fetch(`http://127.0.0.1:${port}/${to}`, { method: 'POST' })).text();
}

function promtool(args: readonly string[], input = '') {
  return spawnSync(join(TOOLS, 'promtool'), args, { cwd: shop.project, input, encoding: 'utf8' });
}

function summaryOf(report: Report | undefined): unknown[] {
  const error = report?.exception.values.at(-1);
  return [error?.type, error?.value, error?.stacktrace.frames.at(-1)?.function];
}

t.after(async () => {
  for (const child of children.toReversed())
    if (child.exitCode === null && child.signalCode === null) await end(child, 'SIGKILL');
  await shop.remove();
});

for (const [at, role] of ROLES.entries()) {
  t(
    `each request to the ${role} is one trace with its baggage, and two red spans that have the user's stack`,
    async () => {
      await serve(role, webPorts[at]);
      const addresses = ['ada', 'bob', 'eve'].map((name) => `${name}@${role}`);
      assert.equal(await Promise.all(addresses.map((to) => signUp(webPorts[at], to))), Array(3).fill('welcome'));
      signups += addresses.length;
      const logged = () => lines.filter(({ msg }) => msg === 'sent' || msg === 'created');
      await eventually(
        () =>
          spans('POST /signup').length === signups &&
          spans('job mail').length === 3 * signups &&
          logged().length === 2 * signups,
      );

      for (const { traceId } of spans('POST /signup').slice(-addresses.length)) {
        const inTrace = (name: string) => spans(name).filter((span) => span.traceId === traceId);
        const attempts = inTrace('job mail');
        assert.equal(
          attempts.map(({ status }) => status),
          [RED, RED, 0],
        );
        for (const { stack } of attempts.slice(0, 2))
          assert.match(stack, /^RangeError: the mail server is busy\n +at deliver .*work\.mjs/);
        const lineIn = (span?: Span) =>
          logged().find(({ active }) => span !== undefined && active === span.spanId) ?? {};
        const { msg, to, pipeline, attempt } = lineIn(attempts[2]);
        assert.equal([msg, addresses.includes(String(to)), pipeline, attempt], ['sent', true, 'mail', 3]);
        assert.is(lineIn(inTrace('create account')[0]).msg, 'created');
        for (const span of [inTrace('create account')[0], attempts[2]]) assert.is(lineIn(span).role, `the ${role}`);
      }
      assert.equal(reports('mail'), []);
    },
  );

  t(`a consumer in the ${role} continues its event's trace, and reports its error`, async () => {
    const name = `clicks-${role}`;
    await eventually(() => reports(name).length > 0);
    assert.equal(reports(name).map(summaryOf), [['TypeError', 'no counter', 'countClick']]);
    const found = spans(`consume ${name}`).map(({ status, traceId, spanId }) => [status, traceId, spanId]);
    assert.equal(found, [[RED, spans(name)[0]?.traceId, lines.find(({ msg }) => msg === name)?.active]]);
    assert.is(lines.find(({ msg }) => msg === name)?.role, `the ${role}`);
  });
}

t("Sentry gets a job's last failure, with the name and stack from its worker thread", async () => {
  assert.match(await signUp(webPorts[1], 'nobody'), /invalid address/);
  await eventually(() => reports('mail').length > 0);
  assert.equal(reports('mail').map(summaryOf), [['NonRetryableError', 'invalid address', 'deliver']]);
});

t('the counters equal what this test has sent, and promtool accepts them', async () => {
  let text = '';
  // A busy main thread may miss its time to report.
  await eventually(async () => {
    text = await (await fetch(`http://127.0.0.1:${adminPort}/metrics`)).text();
    return text.includes('threadkeeper_attempts_total');
  });
  const counted = (name: string) =>
    Object.fromEntries(
      [...(parsePrometheusText(text).get(name)?.samples ?? [])]
        .filter(([, value]) => value > 0)
        .map(([id, value]) => [id.match(/(?<==")[^"]+/g)?.join(' '), value]),
    );
  assert.equal(counted('threadkeeper_attempts_total'), {
    'mail job done': signups,
    'mail job retry': 2 * signups,
    'mail job failed': 1,
    'signup step done': signups + 1,
    'signup run failed': 1,
    'clicks-worker consume failed': 1,
  });
  assert.equal(counted('threadkeeper_runs_ended_total'), {
    'mail done': signups,
    'mail failed': 1,
    'signup done': signups,
    'signup failed': 1,
  });
  // ZooKeeper's names, which we keep, are older than the rules of promtool.
  const ours = text.match(/^(# \w+ )?threadkeeper_.*\n/gm)?.join('');
  const { status, stderr } = promtool(['check', 'metrics'], ours);
  assert.equal([status, stderr], [0, '']);
});

t('promtool accepts the alerts and the queries of the dashboard', () => {
  const dashboard = readFileSync(join(shop.project, 'grafana-dashboard.json'), 'utf8').replaceAll(/\$__\w+/g, '5m');
  const rules = Array.from(dashboard.matchAll(/"expr": (".*"),$/gm), ([, expr = ''], at) => ({
    record: `query_${at}`,
    expr: JSON.parse(expr),
  }));
  assert.ok(rules.length > 30);
  writeFileSync(join(shop.project, 'queries.yml'), JSON.stringify({ groups: [{ name: 'dashboard', rules }] }));
  const { status, stderr } = promtool(['check', 'rules', 'prometheus-rules.yml', 'queries.yml']);
  assert.is(status, 0, stderr);
});

t('each process ends by itself after SIGTERM', async () => {
  for (const child of children.toReversed()) assert.is(await end(child, 'SIGTERM'), 0);
});

t.run();
