/** The pages of a replica's HTTP ports, by path: the AdminServer's commands, health and metrics. */

import {
  type AdminCommand,
  CLIENT_COMMANDS,
  type CommandAnswer,
  type CommandContent,
  type CommandRequest,
  ENSEMBLE_COMMANDS,
  SERVER_COMMANDS,
} from '../commands/commands.ts';
import { SNAPSHOT_COMMANDS } from '../commands/snapshot-commands.ts';
import { type Json, jsonPieces } from '../java-text.ts';
import { PROMETHEUS_CONTENT_TYPE, prometheusText } from '../metrics/prometheus.ts';
import type { LatestReport } from '../metrics/runtime-report.ts';
import { NOT_SERVING, type ReplicaView, serverState } from '../replica-view.ts';
import { findingChecks, HEALTH_CHECKS, type HealthCheck, health, LIVE, mainThreadCheck } from './health.ts';

export interface PageRequest {
  readonly method: 'GET' | 'POST';
  /** Decoded, and without the query. */
  readonly path: string;
  readonly query: URLSearchParams;
  readonly authorization: string | null;
}

export interface Page {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  /** Text in pieces that can be generated while they are sent, or a file or bytes. */
  readonly body: Iterable<string> | { readonly content: CommandContent };
}

type FindReplicaPage = (view: ReplicaView, request: PageRequest) => Promise<Page | null>;

const COMMANDS_PATH = '/commands';
const PLAIN = 'text/plain; charset=utf-8';
const INVALID_STUCK_MS: Page = {
  status: 400,
  headers: { 'content-type': PLAIN },
  body: ['stuckMs: expected a whole number of milliseconds above 0, such as 60000\n'],
};

export const findAdminPage: FindReplicaPage = async (view, request) => {
  const { path, method } = request;
  if (path === COMMANDS_PATH || path === `${COMMANDS_PATH}/`) return commandList();
  if (path.startsWith(`${COMMANDS_PATH}/`))
    return await commandPage(view, path.slice(COMMANDS_PATH.length + 1), request);
  const checks = HEALTH_CHECKS.get(path);
  if (checks === undefined || method !== 'GET') return await findMetricsPage(view, request);
  if (path === '/readyz') return healthPage(view, [...checks, ...findingChecks(await view.askRuntime())], request);
  return request.query.has('stuckMs') ? stuckPage(await view.askRuntime(), request) : healthPage(view, checks, request);
};

/** The response to `/livez?stuckMs=`. */
export function stuckPage(report: LatestReport, request: PageRequest): Page {
  const stuckMs = request.query.get('stuckMs') ?? '';
  if (!/^[1-9]\d{0,9}$/.test(stuckMs)) return INVALID_STUCK_MS;
  return healthPage(null, [...LIVE, mainThreadCheck(report, Number(stuckMs))], request);
}

export const findMetricsPage: FindReplicaPage = async (view, { path, method }) => {
  if (path !== '/metrics' || method !== 'GET') return null;
  const runtime = view.reportsProcess ? await view.askRuntime() : null;
  return { status: 200, headers: { 'content-type': PROMETHEUS_CONTENT_TYPE }, body: prometheusText(view, runtime) };
};

export function healthPage<View>(view: View, checks: readonly HealthCheck<View>[], { query }: PageRequest): Page {
  const { status, text } = health(view, checks, query.has('verbose') ? 'verbose' : 'brief');
  return { status, headers: { 'content-type': PLAIN }, body: [text] };
}

function commandList(): Page {
  const links = COMMAND_NAMES.map((name) => `<a href="${COMMANDS_PATH}/${name}">${name}</a>\n<br/>\n`);
  return { status: 200, headers: { 'content-type': 'text/html; charset=utf-8' }, body: links };
}

async function commandPage(view: ReplicaView, name: string, request: PageRequest): Promise<Page> {
  const { command, answer } = await runCommand(view, { name, method: request.method }, request);
  const { members, error = null, status = 200, headers = {}, content } = answer;
  if (content !== undefined) {
    return { status, headers: { 'content-type': 'application/octet-stream', ...headers }, body: { content } };
  }
  const json: Json = { ...members, command, error };
  return { status, headers: { 'content-type': 'application/json', ...headers }, body: jsonPieces(json) };
}

/** Like org.apache.zookeeper.server.admin.Commands. */
const COMMANDS: readonly AdminCommand[] = [
  ...SERVER_COMMANDS,
  ...CLIENT_COMMANDS,
  ...ENSEMBLE_COMMANDS,
  ...SNAPSHOT_COMMANDS,
];

const BY_NAME: ReadonlyMap<string, AdminCommand> = new Map(
  COMMANDS.flatMap((command) => command.names.map((name) => [name, command] as const)),
);

/** Primary names in alphabetical order. */
const COMMAND_NAMES: readonly string[] = COMMANDS.map(({ names: [primary] }) => primary).sort();

interface NamedAnswer {
  /** The primary name, or the requested name if there is no such command. */
  readonly command: string;
  readonly answer: CommandAnswer;
}

/** @param name  primary or alias @param method  each command accepts only its own */
async function runCommand(
  view: ReplicaView,
  { name, method }: { readonly name: string; readonly method: 'GET' | 'POST' },
  request: CommandRequest,
): Promise<NamedAnswer> {
  const command = BY_NAME.get(name);
  if (command === undefined || (command.method ?? 'GET') !== method) {
    return { command: name, answer: { members: {}, error: `Unknown command: ${name}` } };
  }
  const [primary] = command.names;
  if (command.needsService && serverState(view) === null) {
    return { command: primary, answer: { members: {}, error: NOT_SERVING } };
  }
  return { command: primary, answer: await command.run(view, request) };
}
