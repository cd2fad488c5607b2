/** The summary that `start` prints at a terminal once everything runs: addresses, directories, pipelines, and commands to try. */

import { styleText } from 'node:util';
import { flowOf } from '../../core/events/plan/config-shape.ts';
import { definedSteps } from '../../core/events/plan/outline.ts';
import type { RunningPorts } from '../app/assembly/parts/part.ts';
import type { ReadyReport } from '../app/start/start-runtime.ts';
import { writtenTopicOf } from '../pipelines/base/config/merged-operators.ts';
import type { Config, PipelineConfig, StepConfig } from '../pipelines/base/config/pipeline-config.ts';
import { printable } from './base/printing.ts';

export interface Ready
  extends Pick<ReadyReport, 'clientPorts' | 'secureClientPorts' | 'connectString' | 'startMs' | 'page'>,
    RunningPorts {
  /** Since the process started. */
  readonly ms: number;
}

interface SummaryOptions {
  /** The running configuration. */
  readonly config: Pick<Config, 'ensemble' | 'pipelines' | 'tables'>;
  readonly hasColors: boolean;
}

type SummaryLine = readonly [head: string, text: string];

export function readySummary(ready: Ready, { config, hasColors }: SummaryOptions): string {
  const { ensemble, pipelines } = config;
  const { connectString, clientPorts } = ready;
  const [port = null] = clientPorts;
  const style = (format: 'green' | 'dim', text: string): string =>
    hasColors ? styleText(format, text, { validateStream: false }) : text;
  const isConnected = port === null && connectString !== '';
  const page = isConnected ? 'readyz' : 'commands';
  const rows: readonly SummaryLine[] = [
    ...(isConnected ? [['ZooKeeper', `connected to ${connectString}`] as const] : replicaRows(ready, ensemble)),
    ...(ready.page === null ? [] : pageRows(ready.page, pipelines)),
    ...(ensemble.adminPort === null || ensemble.adminPort === 0
      ? []
      : [['admin', `http://${ensemble.adminHost ?? ensemble.host}:${ensemble.adminPort}/${page}`] as const]),
    ...pipelines.map((pipeline, index) => [index === 0 ? 'pipelines' : '', stepsOf(pipeline)] as const),
  ];
  const server = port === null ? connectString : `localhost:${port}`;
  const option = port === null || port === 2181 ? '' : ` --client-port ${port}`;
  const commands = [
    ...(server === '' ? [] : [`cli -server ${server} ls /`]),
    `status${option}`,
    ...firstQuery(config, option),
  ];
  return [
    `${style('green', 'ready')} in ${ready.ms} ms`,
    '',
    ...rows.map(([head, text]) => `  ${style('dim', head.padEnd(10))} ${printable(text)}`),
    '',
    ...commands.map(
      (command, index) =>
        `  ${index === 0 ? style('dim', 'try'.padEnd(10)) : ' '.repeat(10)} npx threadkeeper ${command}`,
    ),
    `  ${style('dim', 'stop'.padEnd(10))} Ctrl-C`,
    '',
  ].join('\n');
}

/** A query of the first SQL table, or else of the first kept table that has a name. That of another may also be the name of a topic. */
function firstQuery({ tables = {}, pipelines }: SummaryOptions['config'], option: string): readonly string[] {
  const kept = pipelines.flatMap((one) =>
    (definedSteps(one) ?? [])
      .flatMap((step) => /^keep ([\w.-]+)/.exec(step)?.slice(1) ?? [])
      .map((name) => `${one.name}/${name}`),
  );
  const [table] = [...Object.keys(tables), ...kept];
  return table === undefined ? [] : [`query${option} 'select * from "${table}" limit 10'`];
}

/** The page, and the screen of each stream that has kept tables. */
function pageRows(page: string, pipelines: readonly PipelineConfig[]): readonly SummaryLine[] {
  const keeping = pipelines.filter((one) =>
    (definedSteps(one) ?? one.operators.map(({ use }) => use)).some((step) => /^keep\b/.test(step)),
  );
  return [
    ['page', page],
    ...keeping.map(({ name }, index) => [index === 0 ? 'tables' : '', `${page}#/pipelines?name=${name}`] as const),
  ];
}

function replicaRows(
  { clientPorts, secureClientPorts, kafkaPorts, registryUrl }: Ready,
  ensemble: Config['ensemble'],
): readonly SummaryLine[] {
  const count = clientPorts.length;
  const replicas = `${count} replica${count === 1 ? '' : 's'}`;
  return [
    [
      'ZooKeeper',
      count === 0
        ? 'no client port'
        : `${replicas} on ${ensemble.host}, port${count === 1 ? '' : 's'} ${clientPorts.join(', ')}`,
    ],
    ...(secureClientPorts.length === 0 ? [] : [['TLS', `ports ${secureClientPorts.join(', ')}`] as const]),
    ...(kafkaPorts.length === 0 ? [] : [['Kafka', `ports ${kafkaPorts.join(', ')}`] as const]),
    ...(registryUrl === undefined ? [] : [['schemas', registryUrl] as const]),
    ['data', ensemble.inMemory ? 'in memory, lost on exit' : ensemble.dataDir],
  ];
}

/** `earthquakes: replay → znode-aggregate`, with the address of a generator that receives HTTP requests. */
function stepsOf({ name, topic, generator, operators, handler, to }: PipelineConfig): string {
  const defined = definedSteps({ operators });
  if (defined !== null && (generator === null || generator.use === operators[0]?.use))
    return `${name}: ${defined.join(' → ')}`;
  const steps = [
    generator === null || generator.isOfOperators
      ? `topic ${writtenTopicOf({ topic, generator })}`
      : `${generator.use}${addressOf(generator)}`,
    ...(defined ?? operators.map(({ use }) => use)),
    ...(handler === null ? [] : [handler.use]),
    ...(to === null ? [] : [`topic ${to}`]),
  ];
  return `${name}: ${steps.join(' → ')}`;
}

function addressOf(generator: StepConfig): string {
  const place = flowOf(generator).listens;
  return place?.path === undefined || place.port === 0 ? '' : ` (POST http://${place.host}:${place.port}${place.path})`;
}
