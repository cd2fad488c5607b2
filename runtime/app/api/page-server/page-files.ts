/**
 * The files of the web page: its modules, its styles, and the libraries that it uses, from `node_modules`. Each is read and
 * compressed at its first request, and kept.
 */

import { hash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { packageUrl } from '../../../kit/own-files.ts';

interface PageFile {
  readonly type: string;
  readonly bytes: Buffer;
  readonly gzip: Buffer;
  /** Changes with the content. */
  readonly tag: string;
}

const SCRIPT = 'text/javascript; charset=utf-8';
const STYLE = 'text/css; charset=utf-8';
const FOLDER = packageUrl('dist/runtime/page/');

/** The page's import map: library modules by name. */
const LIBRARIES: Readonly<Record<string, string>> = {
  '@dagrejs/dagre': '@dagrejs/dagre',
  preact: 'preact',
  'preact/hooks': 'preact/hooks',
  'preact/jsx-runtime': 'preact/jsx-runtime',
  uplot: 'uplot/dist/uPlot.esm.js',
};

const MODULES = existsSync(FOLDER) ? readdirSync(FOLDER).filter((name) => name.endsWith('.js')) : [];
/** The views that main.tsx makes lazy load when they are opened. */
const LATER =
  /^(key(?!-search)|run-(actions|changes|folds|start|step|waits)|stream-|(pipeline|pipeline-lists|kept-\w+|letters|event-repairs|groups|schemas|backfill|confirmation|reprocess|step-tracks|tenants|runs|config|schedules|sessions|tree|znode[\w-]*|lock)\.)/;
const FIRST_MODULES = MODULES.filter((name) => !LATER.test(name));

/** The page's URLs are relative, so a proxy's prefix must end with a slash. Only the browser knows whether it does. */
const ADD_SLASH =
  "if (!location.pathname.endsWith('/')) location.replace(location.origin + location.pathname + '/' + location.search + location.hash);";

/** @param root  the URL of the page's files, relative to the page @param script  runs first */
export function pageAt(root: string, script = ''): { readonly html: string; readonly policy: string } {
  const imports = JSON.stringify({
    imports: Object.fromEntries(Object.keys(LIBRARIES).map((name) => [name, `${root}lib/${fileNameOf(name)}`])),
  });
  const html = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Threadkeeper</title>
<script>${script}</script>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="${root}lib/uplot.css">
<link rel="stylesheet" href="${root}site/style.css">
<script type="importmap">${imports}</script>
${FIRST_MODULES.map((name) => `<link rel="modulepreload" href="${root}site/${name}">`).join('\n')}
</head>
<body>
<div id="page"><p>Loading…</p></div>
<noscript>This page needs JavaScript. The commands <code>threadkeeper status</code> and <code>threadkeeper cli</code> do not.</noscript>
<script type="module" src="${root}site/main.js"></script>
</body>
</html>
`;

  // Allows only scripts from this server, and no frames around the page.
  const policy = [
    "default-src 'none'",
    `script-src 'self' ${hashSource(imports)} ${hashSource(script)}`,
    "style-src 'self'",
    "img-src 'self' data:",
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ].join('; ');

  return { html, policy };
}

const PAGE = pageAt('./', ADD_SLASH);

export const PAGE_HEADERS = {
  'content-security-policy': PAGE.policy,
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
};

const SOURCES: ReadonlyMap<string, { readonly type: string; readonly read: () => Buffer }> = new Map([
  ['/', { type: 'text/html; charset=utf-8', read: () => Buffer.from(PAGE.html) }],
  ['/site/style.css', { type: STYLE, read: () => readFileSync(new URL('style.css', FOLDER)) }],
  ['/lib/uplot.css', { type: STYLE, read: () => readLibrary('uplot/dist/uPlot.min.css') }],
  ...MODULES.map((name) => {
    return [`/site/${name}`, { type: SCRIPT, read: () => readFileSync(new URL(name, FOLDER)) }] as const;
  }),
  ...Object.entries(LIBRARIES).map(([name, path]) => {
    return [`/lib/${fileNameOf(name)}`, { type: SCRIPT, read: () => readLibrary(path) }] as const;
  }),
]);

const files = new Map<string, PageFile>();

/** @returns null if there is no such file */
export function pageFile(path: string): PageFile | null {
  const known = files.get(path);
  if (known !== undefined) return known;
  const source = SOURCES.get(path);
  if (source === undefined) return null;
  const bytes = source.read();
  const tag = `"${hash('sha256', bytes, 'base64url').slice(0, 16)}"`;
  const file = { type: source.type, bytes, gzip: gzipSync(bytes), tag };
  files.set(path, file);
  return file;
}

function hashSource(script: string): string {
  return `'sha256-${hash('sha256', script, 'base64')}'`;
}

function fileNameOf(name: string): string {
  return `${name.replace('@', '').replace('/', '-')}.js`;
}

/** Not with `import.meta.resolve`, which is missing where tsx has turned the package into CommonJS. */
function readLibrary(path: string): Buffer {
  const { resolve } = createRequire(import.meta.url);
  // `require` would find its CommonJS build.
  if (path === '@dagrejs/dagre') return readFileSync(join(resolve(`${path}/package.json`), '../dist/dagre.esm.js'));
  return readFileSync(resolve(path));
}
