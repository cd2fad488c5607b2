/** SeaweedFS as an S3-compatible store on loopback. `WEED` names its program; by default it is `weed` on the path. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { AwsClient } from 'aws4fetch';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

export const BUCKET = 'backups';
/** Every variable that the client reads, so that it uses none of the machine's. */
export const CREDENTIALS = {
  AWS_ACCESS_KEY_ID: 'test-access-key',
  AWS_SECRET_ACCESS_KEY: 'test-secret-never-shown',
  AWS_SESSION_TOKEN: '',
  AWS_REGION: 'us-east-1',
} as const;

const PARTS = ['master', 'volume', 'filer', 's3'];

export interface Seaweed {
  readonly port: number;
  readonly endpoint: string;
  /** Stops the process with its connections open. */
  freeze(): void;
  thaw(): void;
  stop(): Promise<void>;
}

/** Resolves once `BUCKET` can be written. */
export async function startSeaweed(): Promise<Seaweed> {
  const directory = makeTemporaryDirectory('seaweedfs');
  const { AWS_ACCESS_KEY_ID: accessKey, AWS_SECRET_ACCESS_KEY: secretKey } = CREDENTIALS;
  const identity = {
    name: 'test',
    credentials: [{ accessKey, secretKey }],
    actions: ['Admin', 'Read', 'Write', 'List'],
  };
  writeFileSync(join(directory.path, 's3.json'), JSON.stringify({ identities: [identity] }));
  const first = await findFreePortRun(2 * PARTS.length);
  const args = [
    ...['server', '-dir=.', '-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-master.telemetry=false'],
    ...['-s3', '-s3.ip.bind=127.0.0.1', '-s3.config=s3.json', '-s3.port.iceberg=0', '-s3.iam=false'],
    ...['-filer.localSocket=filer.sock', '-s3.localSocket=s3.sock', '-master.raftHashicorp'],
    ...['-volume.max=100', '-master.volumeSizeLimitMB=1024', '-volume.minFreeSpace=0'],
    ...PARTS.flatMap((part, at) => [`-${part}.port=${first + 2 * at}`, `-${part}.port.grpc=${first + 2 * at + 1}`]),
  ];
  const env = { PATH: process.env.PATH, HOME: directory.path };
  const child = spawn(process.env.WEED ?? 'weed', args, {
    cwd: directory.path,
    env,
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let output = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    output = (output + text).slice(-4000);
  });
  const kill = (): void => void child.kill('SIGKILL');
  process.once('exit', kill);
  const ended = once(child, 'close').catch((error) => {
    output += `${error}: install SeaweedFS, and put weed on the path or into WEED`;
  });
  const stop = async (): Promise<void> => {
    kill();
    await ended;
    process.off('exit', kill);
    directory.remove();
  };
  const port = first + 2 * PARTS.indexOf('s3');
  const endpoint = `http://127.0.0.1:${port}`;
  const client = new AwsClient({
    accessKeyId: accessKey,
    secretAccessKey: secretKey,
    service: 's3',
    region: 'us-east-1',
    retries: 0,
  });
  const put = async (path: string): Promise<boolean> => {
    const response = await client.fetch(`${endpoint}/${path}`, {
      method: 'PUT',
      ...(path === BUCKET ? {} : { body: 'x' }),
    });
    await response.arrayBuffer();
    return response.ok || response.status === 409;
  };
  const hasEnded = (): boolean => child.exitCode !== null || child.signalCode !== null;
  await eventually(async () => hasEnded() || ((await put(BUCKET)) && (await put(`${BUCKET}/ready`))), {
    everyMs: 100,
  }).catch(kill);
  if (hasEnded() || child.killed) {
    await stop();
    throw new Error(`SeaweedFS has not started:\n${output}`);
  }
  return { port, endpoint, freeze: () => void child.kill('SIGSTOP'), thaw: () => void child.kill('SIGCONT'), stop };
}
