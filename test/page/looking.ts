/** Opens pages in headless Chromium. */

import { existsSync } from 'node:fs';
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core';
import { makeNetworkUneven } from './uneven-network.ts';

const PLACES = [
  process.env.CHROMIUM ?? '',
  '/usr/bin/chromium-headless-shell',
  '/usr/bin/chromium',
  '/usr/bin/chromium-browser',
  '/usr/bin/google-chrome',
];
export const executablePath = PLACES.find((path) => path !== '' && existsSync(path));

export const hasBrowser = executablePath !== undefined;

export class Looking {
  readonly #browser: Browser;

  private constructor(browser: Browser) {
    this.#browser = browser;
  }

  static async begin(): Promise<Looking> {
    return new Looking(
      await chromium.launch({ ...(executablePath === undefined ? {} : { executablePath }), args: ['--no-sandbox'] }),
    );
  }

  /** A page in a context of its own. */
  async at(url: string, options: BrowserContextOptions = {}): Promise<Page> {
    const context = await this.#browser.newContext(options);
    // For what never comes, not for a slow machine.
    context.setDefaultTimeout(120_000);
    if (process.env.SEED !== undefined) await makeNetworkUneven(context, Number(process.env.SEED));
    const page = await context.newPage();
    await page.goto(url);
    return page;
  }

  end(): Promise<void> {
    return this.#browser.close();
  }
}
