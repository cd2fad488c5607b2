/** A Kafka client that copies a topic exactly once (interop/kafka/JavaCopier.java), as a process of its own. Needs a Java runtime. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { packageUrl } from '../../runtime/kit/own-files.ts';
import { fetchKafkaJars } from './apache-kafka.ts';
import { SHORT_LIVED } from './java-flags.ts';

const PROGRAM = fileURLToPath(packageUrl('test/interop/kafka/JavaCopier.java'));
const FLAGS = ['-Xmx256m', ...SHORT_LIVED, '-Dorg.slf4j.simpleLogger.defaultLogLevel=off'];

export interface Copy {
  /** Of the brokers. */
  readonly address: string;
  readonly from: string;
  readonly to: string;
  readonly group: string;
}

export interface KafkaCopier {
  /** The errors that made it restart. */
  readonly errors: string;
  /** Idempotent. */
  close(): Promise<void>;
}

export function startKafkaCopier({ address, from, to, group }: Copy): KafkaCopier {
  const program = ['-cp', join(fetchKafkaJars(), '*'), PROGRAM, address, from, to, group];
  const child = spawn('java', [...FLAGS, ...program], { stdio: ['ignore', 'ignore', 'pipe'] });
  const ended = once(child, 'close');
  let errors = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    errors += text;
  });
  const killOnExit = (): void => void child.kill('SIGKILL');
  process.once('exit', killOnExit);
  return {
    get errors() {
      return errors;
    },
    async close() {
      process.removeListener('exit', killOnExit);
      child.kill('SIGKILL');
      await ended;
    },
  };
}
