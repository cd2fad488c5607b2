/** One API of Kafka's protocol: its key, its versions, and its two messages, each compiled for a version when that is first used. */
import type { Fields, ReadOf, WrittenOf } from './field.ts';
import { type FrameReader, KafkaFormatError } from './frame-reader.ts';
import type { FrameWriter } from './frame-writer.ts';
import { type Codec, inside, isWithin, structCodec, type Versions } from './struct-codec.ts';

export interface Api<Request extends Fields = Fields, Response extends Fields = Fields> {
  readonly key: number;
  /** Kafka's name for it. */
  readonly name: string;
  /** The versions that our brokers support. Other brokers may support more. */
  readonly lowest: number;
  readonly highest: number;
  /** From this version on, lengths are compact and structs end with tagged fields (KIP-482). */
  readonly flexibleSince: number;
  readonly request: Message<Request>;
  readonly response: Message<Response>;
}

/** A request as a server reads it, with every field present. */
export type RequestOf<A> = A extends { readonly request: Message<infer Request> } ? ReadOf<Request> : never;
/** A response as a server writes it: fields with defaults may be left out. */
export type ResponseOf<A> = A extends { readonly response: Message<infer Response> } ? WrittenOf<Response> : never;

interface ApiTable<Request extends Fields, Response extends Fields> {
  /** The versions that the tables describe. */
  readonly versions: Versions;
  /**
   * The versions that our brokers offer, if they differ. They stop at those of Apache Kafka 3.9 where newer ones name
   * topics by id only, or need features that we lack.
   */
  readonly served?: Versions;
  readonly flexibleSince?: number;
  readonly request: Request;
  readonly response: Response;
}

export function api<Request extends Fields, Response extends Fields>(
  name: string,
  key: number,
  {
    versions,
    served: [lowest, highest] = versions,
    flexibleSince = Infinity,
    request,
    response,
  }: ApiTable<Request, Response>,
): Api<Request, Response> {
  const common = { versions, flexibleSince };
  return {
    key,
    name,
    lowest,
    highest,
    flexibleSince,
    request: new Message({ name: `${name}Request`, fields: request, ...common }),
    response: new Message({ name: `${name}Response`, fields: response, ...common }),
  };
}

interface MessageTable<Shape extends Fields> {
  readonly name: string;
  readonly versions: Versions;
  readonly flexibleSince: number;
  readonly fields: Shape;
}

export class Message<Shape extends Fields> {
  readonly name: string;
  readonly versions: Versions;
  readonly #table: MessageTable<Shape>;
  readonly #codecs: Codec[] = [];

  constructor(table: MessageTable<Shape>) {
    this.name = table.name;
    this.versions = table.versions;
    this.#table = table;
  }

  /** @throws KafkaFormatError for an invalid message, and for a version that does not exist */
  read(input: FrameReader, version: number): ReadOf<Shape> {
    const codec = this.#codec(version);
    try {
      // The codec and the type both come from the table.
      return codec.read(input) as ReadOf<Shape>;
    } catch (error) {
      throw inside(`${this.name} v${version}`, error);
    }
  }

  write(output: FrameWriter, version: number, message: WrittenOf<Shape>): void {
    const codec = this.#codec(version);
    try {
      codec.write(output, message as never);
    } catch (error) {
      throw inside(`${this.name} v${version}`, error);
    }
  }

  #codec(version: number): Codec {
    const known = this.#codecs[version];
    if (known !== undefined) return known;
    const { name, versions, flexibleSince, fields } = this.#table;
    if (!isWithin(version, versions)) throw new KafkaFormatError(`${name} has no version ${version}`);
    const codec = structCodec(fields, { version, isFlexible: version >= flexibleSince, isNullable: false });
    this.#codecs[version] = codec;
    return codec;
  }
}
