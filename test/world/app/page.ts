/** Sends what the web page sends. */

type Page = (request: Request) => Promise<Response>;

export const PAGE_OPTIONS = { base: '/admin', authorize: () => true };

export async function askPage(page: Page, name: string, params: object): Promise<unknown> {
  // A `Request` of the platform would read its body in a turn of the real event loop.
  const headers = new Headers({ 'content-type': 'application/json' });
  const request = { url: `http://shop/admin/api/${name}`, method: 'POST', headers };
  const body = [Buffer.from(JSON.stringify(params))];
  const response = await page({ ...request, body } as unknown as Request);
  const text = await response.text();
  if (!response.ok) throw Object.assign(new Error(`${name}: ${text}`), { code: JSON.parse(text).code });
  return JSON.parse(text);
}
