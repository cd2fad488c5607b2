/**
 * Decides who may use the web page, from the head of a request.
 *
 * Without a password, only requests to a loopback name or the configured host are accepted. Otherwise a website could point its own
 * name to this address (DNS rebinding) and read the page through a visitor's browser. Browsers also remember passwords, so requests
 * that come from other sites are refused, and changes need a content type that a form cannot send.
 *
 * A reverse proxy may replace `host`, so that it differs from the origin of the page's own requests. Those carry `x-requested-with`,
 * which a browser lets no other origin send without a CORS response from us. Without a password, that origin must be loopback too.
 */

import { hash, timingSafeEqual } from 'node:crypto';
import { isLoopback } from '../../../kit/loopback.ts';

export interface PageHead {
  readonly method: string;
  /** A request to the API, not for a file of the page. */
  readonly isApi: boolean;
  /** Names in lower case. */
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
}

export interface PageRules {
  /** The address that the page listens on. */
  readonly host: string;
  readonly password: string | null;
}

export interface Refusal {
  readonly status: number;
  readonly text: string;
  readonly headers?: Readonly<Record<string, string>>;
}

export type Admission = { readonly user: string | null } | { readonly refusal: Refusal };

const ASK_PASSWORD = { 'www-authenticate': 'Basic realm="Threadkeeper", charset="UTF-8"' };

export function admit({ method, isApi, headers }: PageHead, { host, password }: PageRules): Admission {
  const called = nameIn(one(headers.host));
  if (password === null && !isLoopback(called) && called !== host) {
    return refuseName(called, host);
  }
  const login = password === null ? { user: null } : loginOf(one(headers.authorization), password);
  if (login === null) {
    const text = one(headers.authorization) === '' ? 'a password is required' : 'the password is wrong';
    return refuse(401, text, ASK_PASSWORD);
  }
  if (!isApi) return login;
  const isProxied = isOtherOrigin(headers) && one(headers['x-requested-with']) === 'threadkeeper';
  const refusal = refusalOfOtherSites({ method, headers }, { isProxied });
  if (refusal !== null) return { refusal };
  const proxy = nameIn(nameAndPort(one(headers.origin)));
  return isProxied && password === null && !isLoopback(proxy) ? refuseName(proxy, host) : login;
}

/** Refuses a call of the API that another site may have made a browser send. Behind a proxy, the origin may differ from `host`. */
export function refusalOfOtherSites(
  { method, headers }: Omit<PageHead, 'isApi'>,
  { isProxied }: { readonly isProxied: boolean },
): Refusal | null {
  const isOwn = ['', 'same-origin', 'none'].includes(one(headers['sec-fetch-site']));
  if (!isOwn || (isOtherOrigin(headers) && !isProxied))
    return { status: 403, text: 'requests of other sites are refused' };
  const isForm = method === 'POST' && !/^application\/json(;|$)/i.test(one(headers['content-type']));
  return isForm ? { status: 415, text: 'expected content type application/json' } : null;
}

function isOtherOrigin({ origin, host }: PageHead['headers']): boolean {
  return one(origin) !== '' && nameAndPort(one(origin)) !== one(host).toLowerCase();
}

/** Any user name will do. Programs may send the password as a bearer token. @returns null for a wrong password */
function loginOf(authorization: string, password: string): { readonly user: string | null } | null {
  const [, scheme = '', credentials = ''] = /^(\S+) +(.*)$/s.exec(authorization) ?? [];
  if (scheme.toLowerCase() === 'bearer') {
    // Node.js reads a header as Latin-1, as `fetch` writes it. curl sends UTF-8.
    const readings = [credentials, Buffer.from(credentials, 'latin1').toString('utf8')];
    return readings.some((token) => isSame(token, password)) ? { user: null } : null;
  }
  if (scheme.toLowerCase() !== 'basic') return null;
  const text = Buffer.from(credentials, 'base64').toString('utf8');
  const colon = text.indexOf(':');
  return isSame(text.slice(colon + 1), password) ? { user: text.slice(0, Math.max(colon, 0)) || null } : null;
}

/** Compares in constant time. */
function isSame(given: string, password: string): boolean {
  const digest = (text: string): Buffer => hash('sha256', text, 'buffer');
  return timingSafeEqual(digest(given), digest(password));
}

/** `localhost` of `localhost:8088`, `::1` of `[::1]:8088`. */
function nameIn(host: string): string {
  return host
    .toLowerCase()
    .replace(/:\d+$/, '')
    .replace(/^\[(.*)\]$/, '$1');
}

function nameAndPort(origin: string): string {
  return origin.toLowerCase().replace(/^https?:\/\//, '');
}

function one(value: string | readonly string[] | undefined): string {
  return value === undefined ? '' : typeof value === 'string' ? value : value.join(', ');
}

function refuseName(name: string, host: string): Admission {
  return refuse(
    421,
    `this page answers to localhost and ${host}, not to ${name || 'no name'}: set ensemble.ui.password`,
  );
}

function refuse(status: number, text: string, headers: Readonly<Record<string, string>> = {}): Admission {
  return { refusal: { status, text, headers } };
}
