/** Finds the package's own files. A module runs from its source, from `dist`, or from `dist/packed` (library.ts). */

/** Turns each URL in `dist/packed` into the one in `dist`. The text may have one per line. */
export function unpacked(text: string): string {
  return text.replaceAll(/\/dist\/packed\/(?!.*\/dist\/)/g, '/dist/');
}

/** For a module that no `import` names, such as a thread's. It is compiled or packed if `parent` is. */
export function moduleUrl(path: `${string}.ts`, parent: string): URL {
  return new URL(isSource(parent) ? path : path.replace(/ts$/, 'js'), parent);
}

/** @param path  from the folder of package.json */
export function packageUrl(path: string): URL {
  const here = unpacked(import.meta.url);
  return new URL(`${isSource(here) ? '../..' : '../../..'}/${path}`, here);
}

function isSource(url: string): boolean {
  return new URL(url).pathname.endsWith('.ts');
}
