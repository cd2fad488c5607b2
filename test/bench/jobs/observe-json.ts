/** Shows each text that passes `JSON.parse` or `JSON.stringify` on this thread. */

/** To see all of them, call it before the product loads, because some modules keep the functions. @returns a function that stops it */
export function observeJson(onText: (text: string) => void): () => void {
  const { parse, stringify } = JSON;
  JSON.parse = new Proxy(parse, {
    apply(_, self, args) {
      onText(String(args[0]));
      return Reflect.apply(parse, self, args);
    },
  });
  JSON.stringify = new Proxy(stringify, {
    apply(_, self, args) {
      const text: string | undefined = Reflect.apply(stringify, self, args);
      onText(text ?? '');
      return text;
    },
  });
  return () => void Object.assign(JSON, { parse, stringify });
}
