/** Asks a route at a fixed rate. A request does not wait for the earlier ones, so a long block counts for all that it holds up. */

import { Agent, get } from 'node:http';

const EVERY_MS = 10;
/** They stay open, as a proxy's do. The wait for a free one counts. */
const CONNECTIONS = 32;

/** @returns a function that stops, and gives the p99 in milliseconds */
export async function keepRequesting(port: number): Promise<() => Promise<number>> {
  const agent = new Agent({ keepAlive: true, maxSockets: CONNECTIONS });
  const request = (): Promise<number> =>
    new Promise((resolve, reject) => {
      const beganMs = performance.now();
      const onEnd = (): void => resolve(performance.now() - beganMs);
      get({ host: '127.0.0.1', port, agent }, (response) => response.resume().on('end', onEnd)).on('error', reject);
    });
  await Promise.all(Array.from({ length: CONNECTIONS }, request));
  const requests = [request()];
  const timer = setInterval(() => requests.push(request()), EVERY_MS);
  return async () => {
    clearInterval(timer);
    const times = (await Promise.all(requests)).sort((a, b) => a - b);
    agent.destroy();
    return times[Math.ceil(0.99 * times.length) - 1] ?? Number.NaN;
  };
}
