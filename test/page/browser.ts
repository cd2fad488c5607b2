/** For tests of the web page: suites that need a browser, a process with the page, and the check of accessibility. */

import AxeSource from 'axe-core';
import type { Locator, Page } from 'playwright-core';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { assert, type Suite, suite } from '../support/suite.ts';
import { hasBrowser } from './looking.ts';

/** A suite whose tests need a browser. Without one, it prints that it is skipped. */
export function browserSuite(name: string): Suite {
  const inner = suite(name);
  if (hasBrowser) return inner;
  inner('needs a browser', () => console.log(`${name}: skipped, there is no Chromium (apt-get install chromium)`));
  const nothing = () => Object.assign(() => undefined, { each: () => undefined });
  return Object.assign(() => undefined, { before: nothing(), after: nothing(), run: () => inner.run() });
}

export interface Served {
  readonly runtime: Runtime;
  readonly address: string;
}

/** A process in memory with the page on a free port, unless the configuration says otherwise. */
export async function servePage(
  config: {
    readonly ensemble?: object;
    readonly pipelines?: readonly object[];
    readonly znodes?: object;
    readonly schemas?: object;
    readonly tables?: object;
    readonly propagator?: string;
    readonly timeline?: object;
  } = {},
): Promise<Served> {
  let address = '';
  const runtime = await start({
    config: {
      ...config,
      ensemble: { replicas: 1, clientPort: 0, inMemory: true, ui: { port: 0 }, ...config.ensemble },
    } as object,
    log: () => undefined,
    onReady: ({ page }) => {
      address = page ?? '';
    },
  });
  return { runtime, address };
}

/** Clicks a repair's button, and the one in its dialog. Resolves once the repair has succeeded. */
export async function confirm(page: Page, name: string): Promise<void> {
  await page.getByRole('button', { name, exact: true }).click();
  await page.getByRole('dialog').getByRole('button', { name, exact: true }).click();
  await page.getByRole('dialog').waitFor({ state: 'detached' });
}

export const SIZES = { phone: { width: 390, height: 844 }, desktop: { width: 1360, height: 900 } };

/** Checks at both widths that you need not scroll sideways, for the page or for these parts. With SCREENSHOTS=FOLDER, it saves both. */
export async function lookAt(page: Page, name: string, ...parts: readonly Locator[]): Promise<void> {
  for (const [size, viewport] of Object.entries(SIZES)) {
    await page.setViewportSize(viewport);
    for (const part of parts) {
      const box = await part.boundingBox();
      assert.ok(box !== null && box.x >= 0 && box.x + box.width <= viewport.width, `${part} is cut off on a ${size}`);
    }
    await eventually(async () => Number(await page.evaluate('document.body.scrollWidth')) <= viewport.width);
    const folder = process.env.SCREENSHOTS;
    if (folder === undefined) continue;
    const clip = { x: 0, y: 0, width: viewport.width, height: 1400 };
    const fullPage = (await page.getByRole('dialog').count()) === 0;
    await page.screenshot({ path: `${folder}/${name}-${size}.png`, fullPage, clip });
  }
}

/** Fails for serious obstacles to people who use a screen reader, a keyboard or high contrast. */
export async function assertAccessible(page: Page): Promise<void> {
  // The page refuses scripts from elsewhere, so the debugger injects this one.
  await page.evaluate(AxeSource.source);
  const found = await page.evaluate(async () => {
    const { axe } = globalThis as unknown as { axe: { run(): Promise<{ violations: readonly Violation[] }> } };
    return (await axe.run()).violations;
  });
  const serious = found.filter(({ impact }) => impact === 'serious' || impact === 'critical');
  assert.equal(
    serious.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`),
    [],
  );
}

interface Violation {
  readonly id: string;
  readonly impact: string;
  readonly nodes: readonly { readonly html: string }[];
}
