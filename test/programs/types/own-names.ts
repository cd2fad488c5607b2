/** Compiled with everything else: without `tasks: true`, a handler may use the names `runTask` and `onTask` for anything. */
import { defineHandler, type Handler } from 'threadkeeper/plugin';

class Chores implements Handler {
  onTask = 0;
  handle(): void {
    this.runTask(1);
  }
  private runTask(count: number): void {
    this.onTask += count;
  }
}
defineHandler({ name: 'class', create: () => new Chores() });
defineHandler({
  name: 'literal',
  create: async () => ({
    handle: ({ id }) => ({ reply: id }),
    runTask: (n: number) => n,
    onTask: (text: string) => text,
  }),
});
