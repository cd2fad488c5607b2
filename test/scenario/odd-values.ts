/** Values of the built-in classes and of a user's own, each with what a trip through JSON does to it. */

import { createSecretKey } from 'node:crypto';
import { EventEmitter } from 'node:events';
import { runInNewContext } from 'node:vm';

class Address {
  readonly city = 'Bern';
}

class Cart {
  static #made = 0;
  readonly cents = [1, 2];
  constructor() {
    Cart.#made += 1;
  }
  get total(): number {
    return this.#sum();
  }
  #sum(): number {
    return this.cents.reduce((sum, one) => sum + one, 0);
  }
}

class Money {
  readonly #cents = 150;
  get cents(): number {
    return this.#cents;
  }
}

class Payment extends Money {
  readonly currency = 'EUR';
}

class Price extends Money {
  toJSON(): string {
    return (this.cents / 100).toFixed(2);
  }
}

const secrets = new WeakMap<object, string>();

class Compiled {
  readonly user = 'ada';
  constructor() {
    secrets.set(this, 'secret');
  }
  reveal(): string | undefined {
    return secrets.get(this);
  }
}

/** Its helpers are as a minifier leaves them. The class is text, because a compiler would change its spelling. */
function minified(members: string): object {
  const helpers = 'const k=new WeakMap,a=(o,m,v)=>m.set(o,v),g=(o,m)=>m.get(o),b=(m,o)=>m.get(o),c=Object.assign,d=c';
  return new Function(`${helpers};return new class{user="ada";${members}}`)();
}

class Rows extends Array<number> {}

class Page extends Array<number> {
  readonly #cursor = 'next';
  cursor(): string {
    return this.#cursor;
  }
}

type Makers = Readonly<Record<string, () => unknown>>;

const PLAIN: Makers = {
  string: () => 'a\u{1F600}"\n',
  number: () => -1.5,
  boolean: () => false,
  null: () => null,
  list: () => [1, [], {}],
  object: () => ({ a: { b: 'c' }, absent: undefined }),
  'object without a prototype': () => Object.groupBy([1, 2], (n) => (n % 2 === 0 ? 'even' : 'odd')),
  'object of another realm': () => runInNewContext('({ a: [1] })'),
};

const TIMES: Makers = {
  Date: () => new Date(1e12),
  Instant: () => Temporal.Instant.from('2024-05-01T10:00:00.123456789Z'),
  'whole Instant': () => Temporal.Instant.fromEpochMilliseconds(1e12),
  ZonedDateTime: () => Temporal.ZonedDateTime.from('2024-05-01T10:00[Europe/Berlin]'),
};

const FORMS: Makers = {
  PlainDate: () => Temporal.PlainDate.from('2024-05-01'),
  PlainTime: () => Temporal.PlainTime.from('09:15'),
  PlainDateTime: () => Temporal.PlainDateTime.from('2024-05-01T09:15'),
  PlainYearMonth: () => Temporal.PlainYearMonth.from('2024-05'),
  PlainMonthDay: () => Temporal.PlainMonthDay.from('05-01'),
  Duration: () => Temporal.Duration.from({ hours: 2 }),
  URL: () => new URL('https://example.com/a?b=1'),
  'instance with fields': () => new Address(),
  'instance with a getter, a private method and a private static field': () => new Cart(),
  'minified instance with a private method': () => minified('constructor(){a(this,k)}run(){g(this,k,c).call(this)}'),
  'minified instance that copies fields': () => minified('constructor(e){c(this,e)}change(e){d(this,e)}'),
  'instance with toJSON': () => new Price(),
  'object with toJSON': () => ({ toJSON: () => ({ a: 1 }) }),
  'subclass of Array': () => Rows.from([1, 2]),
};

const BYTES = [Int8Array, Uint8Array, Uint8ClampedArray, Int16Array, Uint16Array, Int32Array, Uint32Array];
const WIDE_BYTES = [Float16Array, Float32Array, Float64Array, BigInt64Array, BigUint64Array];
const ERRORS = [Error, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError, DOMException];
const COLLECTIONS = [Map, Set, WeakMap, WeakSet, Headers, FormData, URLSearchParams, DisposableStack];
const OF_THE_WEB = [Response, Blob, AbortController, EventTarget, TextEncoder, TextDecoder, ReadableStream, URLPattern];
const OF_INTL = [Intl.Collator, Intl.DateTimeFormat, Intl.NumberFormat, Intl.PluralRules, Intl.Segmenter];
const BUILT_IN: readonly (new () => object)[] = [
  ...[...BYTES, ...WIDE_BYTES, ArrayBuffer, ...ERRORS, ...COLLECTIONS, ...OF_THE_WEB, ...OF_INTL],
  ...[Boolean, Number, String, EventEmitter],
];

const LOST: Makers = {
  ...Object.fromEntries(BUILT_IN.map((Class) => [Class.name, () => new Class()])),
  NaN: () => Number.NaN,
  Infinity: () => Infinity,
  bigint: () => 1n,
  symbol: () => Symbol('a'),
  function: () => () => 1,
  'invalid Date': () => new Date(Number.NaN),
  RegExp: () => /a/,
  Buffer: () => Buffer.from('a'),
  DataView: () => new DataView(new ArrayBuffer(1)),
  SharedArrayBuffer: () => new SharedArrayBuffer(1),
  Promise: () => Promise.resolve(1),
  WeakRef: () => new WeakRef(secrets),
  Iterator: () => [1].values(),
  Request: () => new Request('https://example.com/'),
  Locale: () => new Intl.Locale('de'),
  KeyObject: () => createSecretKey('a', 'utf8'),
  'instance with only private fields': () => new Money(),
  'instance with inherited private fields': () => new Payment(),
  'instance with a WeakMap': () => new Compiled(),
  'instance that esbuild has minified': () => minified('constructor(){a(this,k,1)}reveal(){return g(this,k)}'),
  'instance that tsc has compiled, minified': () =>
    minified('constructor(){k.set(this,1)}reveal(){return g(this,k,"f")}'),
  'instance that Babel has compiled, minified': () => minified('constructor(){a(this,k,1)}reveal(){return b(k,this)}'),
  'instance with a hidden field': () => Object.defineProperty(new Address(), 'zip', { value: 3000 }),
  'object that inherits fields': () => Object.assign(Object.create({ a: 1 }), { b: 2 }),
  'subclass of Array with private fields': () => Page.from([1]),
  'toJSON that returns a Map': () => ({ toJSON: () => new Map([[1, 2]]) }),
};

export const VALUES = { plain: PLAIN, time: TIMES, form: FORMS, lost: LOST };
export type Fate = keyof typeof VALUES;

/** Plain data that names a value, so that any thread can make it. */
export interface Sample {
  readonly fate: Fate;
  readonly name: string;
  /** The value lies this deep in objects and lists. */
  readonly path: readonly (string | 0)[];
}

export function make({ fate, name, path }: Sample): unknown {
  const wrap = (inner: unknown, step: string | 0) => (step === 0 ? [inner] : { before: 1, [step]: inner });
  return path.reduceRight(wrap, VALUES[fate][name]?.());
}
