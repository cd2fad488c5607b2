/**
 * What a module exports as its default. One that was compiled to CommonJS sets `exports.default`, which `import` returns
 * inside another default, the whole `module.exports`.
 */

import { isTypeScript, prepareTypeScript, withWayOut } from './typescript-modules.ts';

/** @param url  of a file, or the name of a package @throws SyntaxError with file, line and column; what the module throws */
export async function importDefault(url: string): Promise<unknown> {
  if (isTypeScript(url)) await prepareTypeScript(url);
  try {
    const module: { readonly default?: unknown } = await import(url);
    return withoutWrapper(module.default);
  } catch (error) {
    const explained = isTypeScript(url) ? withWayOut(error) : null;
    if (explained !== null) throw explained;
    if (!(error instanceof SyntaxError)) throw error;
    const { withSyntaxPlace } = await import('./syntax-place.ts');
    throw await withSyntaxPlace(error, url);
  }
}

/** @param exported  the default export of a module, or the `module.exports` of one that was compiled */
function withoutWrapper(exported: unknown): unknown {
  const isCompiled = typeof exported === 'object' && exported !== null && '__esModule' in exported;
  return isCompiled && 'default' in exported ? exported.default : exported;
}
