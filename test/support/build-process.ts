/** A process that works with one build, and answers each order of its parent. Two builds in one process would share a heap and a clock. */

import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';

/** For an order that hangs. Most take a fraction of a second. */
const ANSWER_MAX_MS = 300_000;

export class BuildProcess<Order extends object, Answer extends object> {
  readonly #script: string;
  readonly #root: string;
  #running: { readonly child: ChildProcess; readonly ended: Promise<unknown> } | undefined;
  #errors = '';

  /** @param script  calls `answerOrders`, and gets `root`, the folder of a built package, as its argument */
  constructor(script: string, root: string) {
    this.#script = script;
    this.#root = root;
  }

  /**
   * Make one call at a time.
   * @param title  names the order in an error
   * @throws if the process ends or hangs. The next call starts another one
   */
  async ask(order: Order, title: string): Promise<Answer> {
    this.#running ??= this.#start();
    const { child, ended } = this.#running;
    this.#errors = '';
    child.send(order);
    const answered = once(child, 'message', { signal: AbortSignal.timeout(ANSWER_MAX_MS) });
    const [answer] = await Promise.race([answered.catch(() => ['hangs']), ended.then(() => ['fails'])]);
    if (typeof answer !== 'string') return answer;
    await this.close();
    throw new Error(`${title} ${answer} on ${this.#root}\n${this.#errors.slice(-2000)}`);
  }

  async close(): Promise<void> {
    this.#running?.child.kill('SIGKILL');
    await this.#running?.ended;
    this.#running = undefined;
  }

  #start() {
    const child = fork(this.#script, [this.#root], { stdio: ['ignore', 'ignore', 'pipe', 'ipc'] });
    child.stderr?.on('data', (text) => (this.#errors += text));
    return { child, ended: once(child, 'close') };
  }
}

/** The other side of a `BuildProcess`. If `answer` throws, the process ends, which fails the parent's call. */
export function answerOrders<Order>(answer: (order: Order) => Promise<object>): void {
  process.on('message', async (order: Order) => process.send?.(await answer(order)));
  process.on('disconnect', () => process.exit());
}
