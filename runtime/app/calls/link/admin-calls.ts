/** Runs the operations of the table over the socket for commands. */

import type { AdminClient } from '../../../kit/admin/admin-client.ts';
import { type OperationName, type ParamsOf, type ResultOf, routeOf } from '../operations/table.ts';
import { type Outcome, type STARTING, valueIn } from './messages.ts';

/** Runs an operation of the table. @throws its error, or as `AdminClient.ask` */
export async function perform<Name extends OperationName>(
  client: AdminClient,
  name: Name,
  params: ParamsOf<Name>,
): Promise<ResultOf<Name>> {
  return valueIn(unlessAway((await client.ask(routeOf(name), params)) as Outcome<ResultOf<Name>> | typeof STARTING));
}

/** A command does not wait for the next process. */
export function unlessAway<Response extends object>(response: Response | typeof STARTING): Response {
  if ('isStarting' in response) throw new Error('the process is starting or stopping: try again');
  return response;
}
