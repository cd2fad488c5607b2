/**
 * Finds what a request's path asks for. A reverse proxy may pass on its own prefix, as in `/tools/threadkeeper/api/status`, so only the
 * end of the path counts. The page itself uses relative URLs.
 */

const OWN_END = /\/(?:api(?:\/[^/]+)?|data|(?:site|lib)\/[^/]+\.(?:js|css))$/;

/**
 * @param accept  the request's header. Only browsers get the page at other paths than `/`: a probe of a wrong path must fail
 * @returns the path without a prefix
 */
export function withoutPrefix(path: string, accept = ''): string {
  const isBrowser = accept.includes('text/html');
  // `/api/threadkeeper/` is a prefix, not a request.
  return OWN_END.exec(path)?.[0] ?? (isBrowser ? '/' : path);
}
