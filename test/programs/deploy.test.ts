/**
 * The files of examples/deploy, run as far as that goes without a registry and without a cluster: a project as `threadkeeper init`
 * writes it, started by the command of the image with its environment, probed as the manifests say, and stopped by SIGTERM.
 */

import { execFile, execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { defaultLoaders } from 'cosmiconfig';
import { variableOf } from '../../runtime/app/config/environment.ts';
import { STOP_MS_MAX } from '../../runtime/app/data/continuous-backup/continuous-backup.ts';
import { ENSEMBLE_SETTINGS } from '../../runtime/ensemble/replica/ensemble-config.ts';
import { PLUGIN_DEADLINES_MS } from '../../runtime/pipelines/base/plugins/plugin-loader.ts';
import { DRAIN_TIMEOUT_MS } from '../../runtime/pipelines/lifecycle/lifecycle.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { statusOf } from '../support/http-status.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, startThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('programs/deploy');

const ROOT = resolve(import.meta.dirname, '../../..');
const run = promisify(execFile);
const read = (name: string): string => readFileSync(join(ROOT, 'examples/deploy', name), 'utf8');

/** Where a project and its data are, in place of the folders that the files name. */
const place = makeTemporaryDirectory('deploy');
const project = join(place.path, 'shop');
const data = join(place.path, 'data');
t.before(async () => {
  mkdirSync(data);
  assert.is((await runThreadkeeper(['init', project])).exitCode, 0);
  mkdirSync(join(project, 'node_modules/.bin'), { recursive: true });
  symlinkSync(ROOT, join(project, 'node_modules/threadkeeper'));
  symlinkSync(join(ROOT, 'dist/runtime/app/cli/main.js'), join(project, 'node_modules/.bin/threadkeeper'));
  writeFileSync(join(project, 'package-lock.json'), '{}');
});
t.after(() => place.remove());

/** The instructions of the last stage, which is the image. */
const image = (() => {
  const lines = read('Dockerfile')
    .replace(/^#.*\n/gm, '')
    .replace(/\\\n\s*/g, '')
    .split('\n')
    .map((line) => /^(\w+) (.*)$/.exec(line))
    .flatMap((found) => (found === null ? [] : [{ name: found[1] ?? '', value: found[2] ?? '' }]));
  const last = lines.slice(lines.findLastIndex(({ name }) => name === 'FROM'));
  const valueIn = (wanted: string): string => last.find(({ name }) => name === wanted)?.value ?? '';
  const settings = valueIn('ENV')
    .split(' ')
    .map((pair) => pair.split(/=(.*)/, 2) as [string, string]);
  return { lines, valueIn, environment: Object.fromEntries(settings) as Readonly<Record<string, string>> };
})();

interface Container {
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
  readonly env: readonly { readonly name: string; readonly value: string }[];
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
  readonly securityContext: { readonly readOnlyRootFilesystem: boolean };
  readonly [probe: `${string}Probe`]: { readonly httpGet: { readonly path: string; readonly port: string } };
}

interface PodSpec {
  readonly containers: readonly [Container];
  readonly terminationGracePeriodSeconds: number;
  readonly enableServiceLinks: boolean;
  readonly volumes: readonly { readonly name: string }[];
}

interface Manifest {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly spec: {
    readonly replicas: number;
    readonly serviceName: string;
    readonly selector: object;
    readonly ports: readonly { readonly port: number; readonly targetPort: string }[];
    readonly template: { readonly metadata: { readonly labels: object }; readonly spec: PodSpec };
    readonly volumeClaimTemplates: readonly { readonly metadata: { readonly name: string } }[];
  };
}

function variablesOf({ env }: Container): Readonly<Record<string, string>> {
  return Object.fromEntries(env.map(({ name, value }) => [name, value]));
}

function manifest(kind: string): Manifest {
  const documents = read('kubernetes.yaml').split(/^---$/m);
  const parsed = documents.map((text) => defaultLoaders['.yaml']('kubernetes.yaml', text) as Manifest);
  const found = parsed.find((one) => one.kind === kind);
  if (found === undefined) throw new Error(`kubernetes.yaml has no ${kind}`);
  return found;
}

t(
  'the image runs a project from init after a kill: healthy by its own check and by the probes, and SIGTERM ends it in time',
  async () => {
    const { containers, terminationGracePeriodSeconds } = manifest('StatefulSet').spec.template.spec;
    const [clientPort, adminPort] = [await findFreePortRun(3), await findFreePortRun(3)];
    const moved = (text: string): string => text.replaceAll('8080', String(adminPort));
    const environment = { ...image.environment, ...variablesOf(containers[0]) };
    const settings = Object.entries(environment).map(([name, value]) => [
      name,
      value === '/data' ? data : moved(value),
    ]);
    // On this machine alone, and with the line `ready` as the tests read it.
    const here = {
      THREADKEEPER_HOST: '127.0.0.1',
      THREADKEEPER_ADMIN_HOST: '127.0.0.1',
      THREADKEEPER_LOG_FORMAT: 'text',
    };
    const env = { ...Object.fromEntries(settings), THREADKEEPER_CLIENT_PORT: String(clientPort), ...here };
    const [program = '', command, ...args] = JSON.parse(image.valueIn('CMD')) as readonly string[];
    assert.is(command, 'start');
    // What a container that was killed 15 s ago has left.
    const lock = join(data, 'threadkeeper.lock.1');
    writeFileSync(lock, JSON.stringify({ pid: 2 ** 30, start: '1', namespace: 'pid:[1]', host: 'killed' }));
    utimesSync(lock, new Date(), new Date(Date.now() - 15_000));
    const running = await startThreadkeeper([...args, '--ui-port', '0'], {
      cwd: project,
      env,
      main: join(project, program),
    });
    try {
      assert.equal(running.clientPorts, [clientPort, clientPort + 1, clientPort + 2]);
      const [, check = '[]'] = /CMD (\[.*)$/.exec(image.valueIn('HEALTHCHECK')) ?? [];
      const [node = '', ...script] = JSON.parse(moved(check)) as readonly string[];
      await run(node, script);
      for (const probe of ['startupProbe', 'livenessProbe', 'readinessProbe'] as const) {
        const { path, port } = containers[0][probe]?.httpGet ?? { path: 'no probe', port: '' };
        assert.is(port, 'admin');
        assert.is(await statusOf(`http://127.0.0.1:${adminPort}${path}`), 200, path);
      }
      const metrics = /prometheus\.io\/path: ([^ ]+)/.exec(read('kubernetes.yaml'))?.[1];
      assert.is(await statusOf(`http://127.0.0.1:${adminPort}${metrics}`), 200);
    } finally {
      const since = performance.now();
      assert.is(await running.signal('SIGTERM'), 0);
      assert.ok(performance.now() - since < terminationGracePeriodSeconds * 1000);
    }
    assert.ok(existsSync(join(data, '1')), 'the data is on the volume');
  },
);

t('the image copies files that the project has, and its variables are settings', () => {
  const copied = image.lines
    .filter(({ name, value }) => name === 'COPY' && !value.startsWith('--from'))
    .flatMap(({ value }) => value.split(' ').slice(0, -1))
    .filter((name) => !name.includes('*'));
  assert.ok(copied.length >= 5);
  assert.equal(
    copied.filter((name) => !existsSync(join(project, name))),
    [],
  );
  const known = new Set(['NODE_ENV', 'NODE_OPTIONS', ...Object.keys(ENSEMBLE_SETTINGS).map(variableOf)]);
  const named = [image.environment, variablesOf(manifest('StatefulSet').spec.template.spec.containers[0])];
  assert.equal(
    named.flatMap((variables) => Object.keys(variables)).filter((name) => !known.has(name)),
    [],
  );
  assert.is(image.valueIn('USER'), 'node');
});

t('the image takes an ensemble elsewhere in place of replicas', async () => {
  const file = join(place.path, 'elsewhere.json');
  writeFileSync(file, '{}');
  const env = { ...image.environment, THREADKEEPER_CONNECT: 'zookeeper:2181' };
  const { exitCode, stdout, stderr } = await runThreadkeeper(['config', 'print', file], { env });
  assert.is(exitCode, 0, stderr);
  assert.match(stdout, /zookeeper:2181/);
});

t('the manifests fit the image and each other', () => {
  const { spec, metadata } = manifest('StatefulSet');
  const pod = spec.template.spec;
  const [container] = pod.containers;
  assert.equal(
    container.ports.map(({ containerPort }) => String(containerPort)),
    image.valueIn('EXPOSE').split(' '),
  );
  const service = manifest('Service');
  assert.is(service.metadata.name, spec.serviceName);
  assert.equal(service.spec.selector, spec.template.metadata.labels);
  assert.is(metadata.name, 'threadkeeper');
  const portNames = new Map(container.ports.map(({ name, containerPort }) => [name, containerPort]));
  for (const { port, targetPort } of service.spec.ports) assert.is(portNames.get(targetPort), port);
  // A second pod would be another ensemble behind the same service.
  assert.is(spec.replicas, 1);
  assert.is(pod.enableServiceLinks, false);
  assert.is(container.securityContext.readOnlyRootFilesystem, true);
  const volumes = [...pod.volumes, ...spec.volumeClaimTemplates.map((claim) => claim.metadata)].map(({ name }) => name);
  assert.equal([...volumes].sort(), container.volumeMounts.map(({ name }) => name).sort());
  const mounted = new Map(container.volumeMounts.map(({ name, mountPath }) => [name, mountPath]));
  assert.is(mounted.get('data'), image.valueIn('VOLUME'));
  assert.is(mounted.get('data'), variablesOf(container).THREADKEEPER_DATA_DIR);
});

t('systemd takes the unit, and every file allows for the longest orderly stop', async () => {
  const unit = read('threadkeeper.service');
  const [, command = ''] = /^ExecStart=(.*)$/m.exec(unit) ?? [];
  const [program, ...args] = command.split(' ');
  assert.is(program, '/srv/shop/node_modules/.bin/threadkeeper');
  const { stdout: help } = await runThreadkeeper(['start', '--help']);
  for (const flag of args.filter((arg) => arg.startsWith('--'))) assert.ok(help.includes(flag), flag);
  const state = /^StateDirectory=(.*)$/m.exec(unit)?.[1];
  assert.is(args[args.indexOf('--data-dir') + 1], `/var/lib/${state}`);
  assert.match(unit, /^StateDirectoryMode=0700$/m);
  assert.match(unit, /^ReadWritePaths=-\//m);

  const longestMs = DRAIN_TIMEOUT_MS + PLUGIN_DEADLINES_MS.drain + PLUGIN_DEADLINES_MS.stop + STOP_MS_MAX;
  const grace = manifest('StatefulSet').spec.template.spec.terminationGracePeriodSeconds;
  assert.is(Number(/^TimeoutStopSec=(\d+)$/m.exec(unit)?.[1]), grace);
  assert.match(read('Dockerfile'), `--stop-timeout ${grace} `);
  assert.ok(grace * 1000 >= longestMs + 10_000, 'replicas sync after the pipelines');

  if (!isThere('systemd-analyze')) return;
  const copy = join(place.path, 'threadkeeper.service');
  writeFileSync(copy, unit.replaceAll('/srv/shop', project));
  const { stdout, stderr } = await run('systemd-analyze', ['verify', '--man=no', copy]);
  assert.is(stdout + stderr, '');
});

function isThere(program: string): boolean {
  try {
    execFileSync('which', [program]);
    return true;
  } catch {
    return false;
  }
}

t.run();
