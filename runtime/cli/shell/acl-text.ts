/**
 * ACLs as zkCli reads and prints them. Typed: `scheme:id:perms`, separated by commas, where the id is everything between the
 * outer colons. Printed: two lines for each entry.
 */

import type { Acl } from '../../../core/ensemble/index.ts';
import { formatPermissions, readPermissions } from '../../app/api/requests/json-shapes.ts';
import { usageError } from './command-error.ts';

/** @throws CommandError that names the first malformed entry or unknown letter */
export function parseAcl(text: string): readonly Acl[] {
  return text.split(',').map(parseEntry);
}

function parseEntry(entry: string): Acl {
  const first = entry.indexOf(':');
  const last = entry.lastIndexOf(':');
  if (first === last) {
    throw usageError(`${entry} does not have the form scheme:id:perm\nAcl is not valid : null`);
  }
  const letters = entry.slice(last + 1);
  const perms = readPermissions(letters);
  if (perms === null) throw usageError(`Unknown perm type: ${/[^cdrwa]/u.exec(letters)?.[0]}`);
  return { perms, scheme: entry.slice(0, first), id: entry.slice(first + 1, last) };
}

/** `'scheme,'id` and `: perms` for each entry. */
export function formatAcl(acl: readonly Acl[]): string {
  return acl.map(({ scheme, id, perms }) => `'${scheme},'${id}\n: ${formatPermissions(perms)}`).join('\n');
}
