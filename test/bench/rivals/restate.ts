/** Restate as a side of the `keys` benchmark: its server with 4 partitions, and a Node.js process with the handlers. */

import { execFileSync, spawn } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { hasOnlyLoopback } from '../../support/loopback-only.ts';
import { end, type KeysServer, type KeysSide, own, post, untilUp } from '../keys/sides.ts';

const [SERVER_VERSION, SDK_VERSION] = ['1.8.1', '1.17.2'];
/** Restate stores the service's address with its data. All ports are free in the benchmark's own network namespace. */
const [INGRESS_PORT, ADMIN_PORT, SERVICE_PORT] = [8080, 9070, 9080];
const SERVICE = fileURLToPath(new URL('./restate-service.js', import.meta.url));

const installDirIn = (parent: string): string => join(parent, `tk-bench-restate-${SERVER_VERSION}`);
const serverIn = (installDir: string): string =>
  join(installDir, `node_modules/@restatedev/restate-server-linux-${process.arch}/bin/restate-server`);

/** Without install scripts: one of them reports the download. */
export function installRestate(parent: string): void {
  const installDir = installDirIn(parent);
  if (existsSync(serverIn(installDir))) return;
  mkdirSync(installDir, { recursive: true });
  const packages = [`@restatedev/restate-server@${SERVER_VERSION}`, `@restatedev/restate-sdk@${SDK_VERSION}`];
  const flags = ['--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error', '--prefix', installDir];
  execFileSync('npm', ['install', ...flags, ...packages], { stdio: ['ignore', 2, 2] });
}

export function restateSide(parent: string): KeysSide {
  const installDir = installDirIn(parent);
  return {
    name: 'Restate',
    keptIn: installDir,
    async start(dataDir, first, handler = 'counter') {
      if (!hasOnlyLoopback()) throw new Error('Restate may only run in a network namespace with nothing but loopback');
      const env = {
        RESTATE_BASE_DIR: dataDir,
        RESTATE_NODE_NAME: 'bench',
        RESTATE_DEFAULT_NUM_PARTITIONS: '4',
        RESTATE_BIND_IP: '127.0.0.1',
        RESTATE_LISTEN_MODE: 'tcp',
        RESTATE_DISABLE_TELEMETRY: 'true',
        RESTATE_LOG_FILTER: 'error',
        RESTATE_LOGGING: 'ERROR',
      };
      const children = [
        own(spawn(serverIn(installDir), ['--no-logo'], { env, stdio: ['ignore', 'ignore', 2] })),
        own(spawn(process.execPath, [SERVICE, installDir, String(SERVICE_PORT)], { env, stdio: ['ignore', 2, 2] })),
      ];
      const server: KeysServer = {
        pids: children.map(({ pid }) => pid ?? 0),
        call: (command) => post(INGRESS_PORT, `/${handler}/${command.key}/run`, command),
        async stop() {
          for (const child of children) await end(child);
        },
      };
      const registered = join(dataDir, 'registered');
      if (!existsSync(registered)) {
        await untilUp(() => post(ADMIN_PORT, '/deployments', { uri: `http://127.0.0.1:${SERVICE_PORT}` }));
        writeFileSync(registered, '');
      }
      return [server, await untilUp(() => server.call(first))];
    },
  };
}
