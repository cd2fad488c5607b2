/**
 * `service-reloads.js FRAMEWORK`, in an installed examples/service: edits it twice under the dev server. One version must lead at a
 * time, and only the newest may work. Then it does the same with an election in a module that only imports the app.
 */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { hasOnlyLoopback } from '../support/loopback-only.ts';
import { checkVersion, leadsIn, Notary, withVersion } from '../support/notary-service.ts';
import { FRAMEWORKS } from './frameworks.ts';
import { SERVICE_HOSTS } from './service-hosts.ts';

assert.ok(hasOnlyLoopback(), 'frameworks call home, so they may only run where there is nothing but loopback');
const [, , name = ''] = process.argv;
const { importer } = SERVICE_HOSTS[name] ?? assert.fail('unknown framework');
const env = {
  ...process.env,
  PATH: [resolve('node_modules/.bin'), dirname(process.execPath), process.env.PATH].join(':'),
  HOST: '127.0.0.1',
  PORT: '3000',
  NEXT_TELEMETRY_DISABLED: '1',
};

class DevServer extends Notary {
  override get url(): string {
    return `http://${env.HOST}:${env.PORT}`;
  }
}

const service = readFileSync('service.ts', 'utf8');
writeFileSync('service.ts', withVersion(service, 'v1'));
const server = new DevServer(spawn('sh', ['-c', `exec ${FRAMEWORKS[name]?.server?.dev}`], { env, detached: true }));
process.on('SIGTERM', () => process.exit(1));
process.on('exit', () => {
  console.log(server.output.replace(/^(\d* (GET|PUT) |polled |v\d queued).*\n/gm, ''));
  if (server.isRunning) process.kill(-Number(server.child.pid), 'SIGKILL');
});

await checkVersion(server, 'v1');
for (const version of ['v2', 'v3']) {
  writeFileSync('service.ts', withVersion(service, version));
  await checkVersion(server, version);
}
assert.deepEqual(leadsIn(server), [
  'v1 leads: true',
  'v1 leads: false',
  'v2 leads: true',
  'v2 leads: false',
  'v3 leads: true',
]);
assert.doesNotMatch(server.output, /still runs the old code|ERROR/);

const route = readFileSync(importer, 'utf8').replace('{ routes }', '{ app, routes }');
for (const version of ['first', 'second']) {
  writeFileSync(
    importer,
    `${route} app.leader('/route').subscribe((leads) => console.log('${version} route: ' + leads));`,
  );
  const leads = async () => (await server.send('GET', '/members')) && server.output.includes(`${version} route: true`);
  await eventually(leads, { everyMs: 250, withinMs: 60_000 });
}
assert.match(server.output, /first route: true.*first route: false.*second route: true/s);
process.exit();
