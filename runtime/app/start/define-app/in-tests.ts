/** An app in a test: its configuration after `isolateApps`, and the warning for a test that has joined another process. */

import { isRecord } from '../../../../core/events/envelope/envelope.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { CONFIG_FILE_VARIABLE, withoutSettings } from '../../config/environment.ts';
import type { Succession } from '../join/succession.ts';
import type { AppOptions } from './definition.ts';

const RUNNER_VARIABLES = ['VITEST', 'JEST_WORKER_ID', 'NODE_TEST_CONTEXT'];

export function isolatedOptions(options: AppOptions, dataDir: string): AppOptions {
  const { env = process.env } = options;
  const kept = { ...withoutSettings(env), [CONFIG_FILE_VARIABLE]: env[CONFIG_FILE_VARIABLE] };
  return { ...options, env: kept, flags: { dataDir } };
}

/** The content of an rc file without its ensemble and its brokers. What is malformed stays, for the usual checks. */
export function isolatedContent(content: unknown): unknown {
  if (!isRecord(content)) return content;
  const { topics = {}, pipelines = [] } = content;
  if (!isRecord(topics) || !Array.isArray(pipelines)) return content;
  return withoutKafka({
    ...content,
    ensemble: {},
    topics: Object.fromEntries(Object.entries(topics).map(([name, topic]) => [name, withoutKafka(topic)])),
    pipelines: pipelines.map(withoutKafka),
  });
}

function withoutKafka(section: unknown): unknown {
  const { propagator } = propertiesOf(section);
  const isKafka = (propertiesOf(propagator).use ?? propagator) === 'kafka';
  return isKafka ? { ...propertiesOf(section), propagator: 'log' } : section;
}

/** Warns if a test has joined another process as a guest. */
export function warnIfTest({ log, dataDir }: Succession): void {
  const { env, argv } = process;
  const hasRunner = env.NODE_ENV === 'test' || RUNNER_VARIABLES.some((name) => env[name] !== undefined);
  if (!hasRunner && !/\.(test|spec)\.[cm]?[jt]s$/.test(argv[1] ?? '')) return;
  const fix = "for an app of its own, add afterAll(isolateApps()), from 'threadkeeper/testing'";
  log('warn', `this test has joined the process that owns ${dataDir}, whose handlers get its events: ${fix}`);
}
