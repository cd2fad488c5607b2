/**
 * `app.page`: the web page under a route of the application. This process checks the request and serves the files. Calls of the API
 * go to the owner's socket, without the browser's cookies.
 */

// It lists the page's files, which a deploy may have removed by the first visit.
import { settlesWithin } from '../../../kit/race-abort.ts';
import './page-files.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import type { FindingCode } from '../../../../core/kit/findings/kinds.ts';
import { type HttpLink, RuntimeConnectionError } from '../../calls/link/http-link.ts';
import type { AppPageOptions } from '../../calls/operations/page-options.ts';
import { type Refusal, refusalOfOtherSites } from '../http/admission.ts';
import { BODY_BYTES_MAX } from '../http/api-server.ts';
import { ATTEMPT_HEADERS } from '../http/repeated-calls.ts';
import { PAGE_HEADERS, pageAt, pageFile } from './page-files.ts';

const API_PATH = /^\/(?:api(?:\/[\w.]+)?|data)$/;
/** The browser gives up after 20 s, and could not say which process is silent. */
const DASHBOARD_WITHIN_MS = 15_000;
const FORWARDED_HEADERS = ['accept', ...ATTEMPT_HEADERS];
const PASSED_HEADERS = ['content-type', 'content-disposition', 'x-accel-buffering'];
/** A shared cache would skip `authorize`, and compression would hold back the pieces of a stream. */
const HEADERS = { ...PAGE_HEADERS, 'cache-control': 'private, no-store, no-transform' };

export async function servePage(
  request: Request,
  options: AppPageOptions,
  link: () => Promise<HttpLink>,
): Promise<Response> {
  if (typeof request?.headers?.get !== 'function')
    throw new TypeError("app.page takes a web Request: pass it your framework's, such as event.request");
  const verdict = await options.authorize(request);
  // Frameworks may replace the class.
  if (Object.prototype.toString.call(verdict) === '[object Response]' && typeof verdict === 'object') return verdict;
  if (verdict !== true) return refuse({ status: 403, text: 'you are not allowed to use this page' });
  const { pathname, search, host } = new URL(request.url);
  const base = new URL(options.base, request.url).pathname.replace(/\/+$/, '');
  if (!`${pathname}/`.startsWith(`${base}/`))
    return refuse({ status: 404, text: `${pathname} is not below ${base}: correct the base of app.page` });
  const path = pathname.slice(base.length);
  if (!API_PATH.test(path)) return fileAt(path, base, request);
  const headers: Record<string, string> = { host, ...Object.fromEntries(request.headers) };
  // The application may allow other origins to send our header, so only the browser's own word shows a proxy.
  const refusal = refusalOfOtherSites(
    { method: request.method, headers },
    { isProxied: headers['sec-fetch-site'] === 'same-origin' },
  );
  if (refusal !== null) return refuse(refusal);
  try {
    const response = forward(request, path + search, await link());
    if (path === '/api/dashboard' && !(await settlesWithin(response, DASHBOARD_WITHIN_MS))) return giveUp(response);
    return await response;
  } catch (error) {
    return refuse({ status: 503, text: messageOf(error) }, error instanceof RuntimeConnectionError ? error.code : null);
  }
}

function giveUp(late: Promise<Response>): Response {
  late.then(({ body }) => body?.cancel()).catch(() => {}); // nobody waits for it
  const silence = `the worker has not responded for ${DASHBOARD_WITHIN_MS / 1000} seconds`;
  const text = `${silence}. Unless it is restarting or unreachable, its main thread is blocked`;
  return refuse({ status: 503, text }, 'main-thread-blocked' satisfies FindingCode);
}

function fileAt(path: string, base: string, request: Request): Response {
  if (path === '' || path === '/') {
    // Frameworks redirect to the address without a final slash, from where relative URLs start one level higher.
    const { html, policy } = pageAt(path === '' ? `.${base.slice(base.lastIndexOf('/'))}/` : './');
    return new Response(html, {
      headers: { ...HEADERS, 'content-type': 'text/html; charset=utf-8', 'content-security-policy': policy },
    });
  }
  const file = pageFile(path);
  if (file === null) return refuse({ status: 404, text: 'not found' });
  const headers = { ...HEADERS, 'content-type': file.type, 'cache-control': 'private, no-cache', etag: file.tag };
  const isKnown = request.headers.get('if-none-match') === file.tag;
  return isKnown ? new Response(null, { status: 304, headers }) : new Response(file.bytes, { headers });
}

async function forward(request: Request, path: string, link: HttpLink): Promise<Response> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  // Behind a body parser, an adapter has the content only as text.
  for await (const chunk of request.body ?? [Buffer.from(await request.text())]) {
    length += chunk.length;
    if (length > BODY_BYTES_MAX)
      return refuse({ status: 413, text: `the request has more than ${BODY_BYTES_MAX} bytes` });
    chunks.push(chunk);
  }
  if (length === 0 && Number(request.headers.get('content-length')) > '{}'.length)
    return refuse({ status: 500, text: 'a body parser has consumed this request: mount app.page before it' });
  const { method, signal } = request;
  const asked = Object.fromEntries([...request.headers].filter(([name]) => FORWARDED_HEADERS.includes(name)));
  const response = await link.forward({ method, path, passed: asked, body: Buffer.concat(chunks), signal });
  const passed = Object.entries(response.headers).filter(([name]) => PASSED_HEADERS.includes(name));
  const pieces: AsyncIterator<Uint8Array> = response[Symbol.asyncIterator]();
  const body = new ReadableStream<Uint8Array>({
    async pull(controller) {
      const { done, value } = await pieces.next();
      if (done === true) controller.close();
      else controller.enqueue(value);
    },
    cancel: () => void response.destroy(),
  });
  return new Response(body, {
    status: response.statusCode ?? 502,
    headers: { ...HEADERS, ...Object.fromEntries(passed) },
  });
}

function refuse({ status, text }: Refusal, code: string | null = null): Response {
  return Response.json({ error: text, code }, { status, headers: HEADERS });
}
