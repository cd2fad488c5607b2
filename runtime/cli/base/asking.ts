/**
 * Asks a running process through its local socket. Each failure is one message on stderr, and an exit code for scripts.
 */

import { messageOf } from '../../../core/kit/errors.ts';
import type { CommandRequests } from '../../app/api/requests/all-requests.ts';
import {
  AdminClient,
  AmbiguousProcessError,
  NotRunningError,
  RefusedError,
  type RequestParameters,
} from '../../kit/admin/admin-client.ts';
import type { ProcessName } from '../../kit/admin/admin-protocol.ts';
import type { AdminHandler } from '../../kit/admin/admin-requests.ts';
import { ExitCode } from './exit-code.ts';

/** The flags of most commands that ask a running process. */
export interface AskFlags {
  /** The process to ask: by `--client-port`, by `--pid`, or the configured one. */
  readonly clientPort: ProcessName;
  readonly json: boolean;
}

/** Invalid arguments or input: exit code 2. */
export class UsageError extends Error {}

/**
 * The answers by request. No check is needed: both ends usually have the same version, and a process of another version refuses
 * unknown requests by name.
 */
type Responses<Type> = {
  [Name in keyof CommandRequests as CommandRequests[Name]['type'] extends Type
    ? Name
    : never]: CommandRequests[Name] extends AdminHandler<never, infer Result> ? Result : never;
};
type AdminResponses = Responses<'value'>;
type StreamedAnswers = Responses<'stream'>;

/** Connects to a process, and closes the connection after `work`. @returns the exit code */
export async function asking(clientPort: ProcessName, work: (client: AdminClient) => Promise<number>): Promise<number> {
  let client: AdminClient | null = null;
  try {
    client = await AdminClient.connect(clientPort);
    return await work(client);
  } catch (error) {
    console.error(`threadkeeper: ${messageOf(error)}`);
    return exitCodeOf(error);
  } finally {
    client?.close();
  }
}

export function exitCodeOf(error: unknown): number {
  if (error instanceof NotRunningError) return ExitCode.cannotConnect;
  if (error instanceof RefusedError && error.code === 'CONFIG') return ExitCode.usage;
  if (error instanceof RefusedError && error.code === 'PLUGIN') return ExitCode.pluginFailed;
  return error instanceof UsageError || error instanceof AmbiguousProcessError ? ExitCode.usage : ExitCode.failure;
}

/** @throws as `AdminClient.ask` */
export async function ask<Name extends keyof AdminResponses>(
  client: AdminClient,
  name: Name,
  params: RequestParameters = {},
): Promise<AdminResponses[Name]> {
  return (await client.ask(name, params)) as AdminResponses[Name];
}

/** @throws as `AdminClient.stream` */
export function askStream<Name extends keyof StreamedAnswers>(
  client: AdminClient,
  name: Name,
  params: RequestParameters,
): AsyncIterable<StreamedAnswers[Name]> {
  return client.stream(name, params) as AsyncIterable<StreamedAnswers[Name]>;
}

/** Prints the answer to one request, with --json as JSON. @returns the exit code */
export async function printAnswer<Name extends keyof AdminResponses>(
  { clientPort, json }: AskFlags,
  request: { readonly name: Name; readonly params?: RequestParameters },
  format: (answer: AdminResponses[Name]) => string,
): Promise<number> {
  return await asking(clientPort, async (client) => {
    const answer = await ask(client, request.name, request.params);
    console.log(json ? JSON.stringify(answer, null, 2) : format(answer));
    return ExitCode.ok;
  });
}
