/**
 * Evaluates ACLs, and completes the ACLs that clients send (PrepRequestProcessor.checkACL, fixupACL). Permissions of
 * several entries do not add up: one entry must both have the bit and match an identity.
 */

import { isDistinguishedName } from '../../auth/distinguished-name.ts';
import { equalSecrets, isDigestId } from '../../auth/hash.ts';
import { type Acl, OPEN_ACL } from '../../jute/acl.ts';
import type { Identity } from '../../jute/quorum.ts';
import { RequestRefused } from '../writes/refusal.ts';
import { isValidAddressMask, matchesAddress } from './address-mask.ts';
import { RUNTIME_IDENTITY } from './auth-policy.ts';

/** The SASL user that matches every ACL entry of that scheme, superuser or not. */
const SASL_SUPER = 'super';

/**
 * Whether `acl` grants `permission` (bits of `Permission`, any of them) to `identities`. An empty ACL grants
 * everything.
 *
 * Beside the runtime's identity, `world` grants nothing. Apache ZooKeeper does not know that identity, so such a znode is closed here
 * and open there: a data directory can move without a super user.
 */
export function isAllowed(acl: readonly Acl[], permission: number, identities: readonly Identity[]): boolean {
  if (acl === OPEN_ACL || acl.length === 0) return true;
  for (const entry of acl) {
    if ((entry.perms & permission) === 0) continue;
    if (isWorld(entry) && !acl.some(({ scheme }) => scheme === RUNTIME_IDENTITY.scheme)) return true;
    if (identities.some((identity) => matches(entry, identity))) return true;
  }
  return identities.some((identity) => identity.scheme === 'super');
}

export function requirePermission(acl: readonly Acl[], permission: number, identities: readonly Identity[]): void {
  if (!isAllowed(acl, permission, identities)) throw new RequestRefused('NO_AUTH');
}

/**
 * The ACL as it will be stored: without duplicates, and with `auth` expanded to the client's authenticated identities.
 * @param aclSchemes  the schemes that it may name, beside `world` and `auth`
 * @throws RequestRefused INVALID_ACL if it is empty, or has an unknown scheme or an invalid id
 */
export function fixUpAcl(
  acl: readonly Acl[],
  identities: readonly Identity[],
  aclSchemes: ReadonlySet<string>,
): readonly Acl[] {
  if (acl === OPEN_ACL) return acl;
  const fixed: Acl[] = [];
  for (const entry of withoutDuplicates(acl)) {
    if (entry.scheme === null) throw new RequestRefused('INVALID_ACL');
    if (entry.scheme === 'auth') fixed.push(...expandAuth(entry, identities));
    else if (entry.id === null) throw new RequestRefused('MARSHALLING_ERROR');
    else if (isWorld(entry) || (aclSchemes.has(entry.scheme) && isValidId(entry.scheme, entry.id))) fixed.push(entry);
    else if (entry.scheme === RUNTIME_IDENTITY.scheme && identities.some((one) => matches(entry, one)))
      fixed.push(entry);
    else throw new RequestRefused('INVALID_ACL');
  }
  if (fixed.length === 0) throw new RequestRefused('INVALID_ACL');
  return fixed;
}

function expandAuth(entry: Acl, identities: readonly Identity[]): Acl[] {
  const expanded = identities
    .filter((identity) => isAuthenticated(identity.scheme))
    .map((identity) => ({ perms: entry.perms, scheme: identity.scheme, id: identity.id }));
  if (expanded.length === 0) throw new RequestRefused('INVALID_ACL');
  return expanded;
}

// Not compared in pairs, because a frame has room for tens of thousands of entries.
function withoutDuplicates(acl: readonly Acl[]): Iterable<Acl> {
  if (acl.length < 2) return acl;
  const unique = new Map<string, Acl>();
  for (const entry of acl) unique.set(JSON.stringify([entry.perms, entry.scheme, entry.id]), entry);
  return unique.values();
}

/** An address shows where a client is, not who it is, so it does not count as authentication. */
function isAuthenticated(scheme: string): boolean {
  return scheme === 'digest' || scheme === 'sasl' || scheme === 'x509';
}

function isWorld({ scheme, id }: Acl): boolean {
  return scheme === 'world' && id === 'anyone';
}

function isValidId(scheme: string, id: string): boolean {
  switch (scheme) {
    case 'ip':
      return isValidAddressMask(id);
    case 'digest':
      return isDigestId(id);
    case 'x509':
      return isDistinguishedName(id);
    case 'sasl':
      return isSaslId(id);
    default:
      return false;
  }
}

function matches(entry: Acl, identity: Identity): boolean {
  if (entry.scheme !== identity.scheme || entry.id === null) return false;
  switch (entry.scheme) {
    case 'ip':
      return matchesAddress(entry.id, identity.id);
    case 'digest':
      return equalSecrets(entry.id, identity.id);
    case 'sasl':
      return entry.id === identity.id || identity.id === SASL_SUPER;
    default:
      return entry.id === identity.id;
  }
}

/**
 * Whether a text is a valid SASL id: a Kerberos principal `name`, `name@REALM` or `name/host@REALM`, or any text
 * without an `@` (SASLAuthenticationProvider, KerberosName).
 */
export function isSaslId(id: string): boolean {
  return !id.includes('@') || /^[^/@]*(\/[^/@]*)?@[^/@]*$/.test(id);
}
