/** Keeps a worker thread from running another release of our code than the thread that has started it. */

/** Tells one build of our code from another. Unpacked modules are for debugging, and have no digest. */
export const RELEASE = import.meta.packDigest ?? 'unpacked';

/** A new thread reads our files as they are now. Another release would misread the main thread's messages. */
export function checkRelease(ofMainThread: string): void {
  if (ofMainThread !== RELEASE)
    throw new Error('another release of Threadkeeper was installed while this process ran: restart the process');
}
