/**
 * What a module exports as its default. One that was compiled to CommonJS sets `exports.default`, which `import` returns
 * inside another default, the whole `module.exports`.
 */

import { isError } from '../../core/kit/errors.ts';
import { isTypeScript, prepareTypeScript, withWayOut } from './typescript-modules.ts';

/** @param url  of a file, or the name of a package @throws SyntaxError with file, line and column; what the module throws */
export async function importDefault(url: string): Promise<unknown> {
  return withoutWrapper((await importAll(url)).default);
}

/** All exports of a module. @throws as `importDefault` */
export async function importAll(url: string): Promise<Readonly<Record<string, unknown>>> {
  if (isTypeScript(url)) await prepareTypeScript(url);
  try {
    return await import(url);
  } catch (error) {
    const explained = withAliasHint(error) ?? (isTypeScript(url) ? withWayOut(error) : null);
    if (explained !== null) throw explained;
    if (!(error instanceof SyntaxError)) throw error;
    const { withSyntaxPlace } = await import('./syntax-place.ts');
    throw await withSyntaxPlace(error, url);
  }
}

/** For `@/lib/db`, `~/db`, `$lib/db` and `#imports`, which no package can be called. */
function withAliasHint(error: unknown): Error | null {
  if (!isError(error)) return null;
  const [, alias] =
    /(?:Cannot find (?:package|module)|import specifier) ['"]((?:@\/|[~$#])[^'"]*)/.exec(error.message) ?? [];
  if (alias === undefined) return null;
  const hint = `${alias} looks like an import alias, and Node.js loads this file without your bundler: use a relative path, or import the plugin yourself and pass it instead of its file`;
  return Object.assign(
    new Error(`${error.message}; ${hint}`, { cause: error }),
    'code' in error ? { code: error.code } : {},
  );
}

/** @param exported  the default export of a module, or the `module.exports` of one that was compiled */
function withoutWrapper(exported: unknown): unknown {
  const isCompiled = typeof exported === 'object' && exported !== null && '__esModule' in exported;
  return isCompiled && 'default' in exported ? exported.default : exported;
}
