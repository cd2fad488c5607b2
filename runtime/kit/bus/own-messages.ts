/**
 * Marks our messages between a thread and its parent. Others use that port too: `node --watch` reports each import there, and
 * preloaded agents send what they like. Ports that we create ourselves need no mark.
 */

const MARK = 'isThreadkeeper';

export function marked<Message extends object>(message: Message): Message {
  return { ...message, [MARK]: true };
}

/** Returns a listener that ignores messages without the mark. */
export function onlyMarked<Message>(listener: (message: Message) => void): (message: unknown) => void {
  return (message) => {
    if (typeof message !== 'object' || message === null || !(MARK in message)) return;
    const { [MARK]: _, ...own } = message;
    listener(own as Message);
  };
}
