/** All items of an asynchronous iterable. */
export const collect = Array.fromAsync;
