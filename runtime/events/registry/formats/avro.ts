/**
 * Avro schemas, by avsc, and whether one can read what another wrote.
 * Source: Apache Avro 1.12 specification, "Schema Resolution".
 */

import { canonicalJson, parseJsonConfig } from '../../../../core/kit/json-text.ts';
import { jsonIn } from '../../shared/znodes.ts';
import { asJavaPrints, unescapeNames } from './avro-names.ts';
import { type AvroType, avroTypeOf, defaultOf, kindOf, readAvro, types, writtenAs } from './avro-types.ts';
import { fromAvro, toAvro } from './avro-values.ts';
import { format4Decoders, withoutLength } from './old-records.ts';
import { OTHER_TYPE, type ParsedSchema, type ParseSchema } from './parsed-schema.ts';

/** What a reader of each kind accepts besides its own. */
const PROMOTIONS: Readonly<Record<string, readonly string[]>> = {
  long: ['int'],
  float: ['int', 'long'],
  double: ['int', 'long', 'float'],
  string: ['bytes'],
  bytes: ['string'],
};

export const parseAvro: ParseSchema = ({ schema }, dependencies) => {
  // Java's parser allows comments, so files have them. Other clients need plain JSON.
  const json = parseJsonConfig(schema);
  const others = new Set(dependencies.map((one) => one.schema));
  return new AvroSchema(
    jsonIn(Buffer.from(schema)) === undefined ? JSON.stringify(json) : schema,
    json,
    avroTypeOf([...[...others].map((text) => parseJsonConfig(text)), json]),
  );
};

class AvroSchema implements ParsedSchema {
  readonly text: string;
  readonly canonical: string;
  readonly normalized: string;
  readonly outdated: string | undefined;
  readonly #type: AvroType;
  /** Confluent's serializers write the bytes of such a schema as they are, without Avro's length prefix. */
  readonly #isBytes: boolean;

  constructor(text: string, json: unknown, type: AvroType) {
    const { printed, invalidNames } = asJavaPrints(json);
    this.text = text;
    this.canonical = this.normalized = canonicalJson(printed);
    if (invalidNames.length > 0) this.outdated = `invalid name: ${JSON.stringify(invalidNames[0])}`;
    this.#type = type;
    this.#isBytes = kindOf(type) === 'bytes';
    if (this.#isBytes) format4Decoders.set(this, (payload) => this.decode(withoutLength(type, payload)));
  }

  problemsReading(writer: ParsedSchema): readonly string[] {
    if (!(writer instanceof AvroSchema)) return OTHER_TYPE;
    return problemsOf(this.#type, writer.#type, 'data', new Map()).map(unescapeNames);
  }

  decode(payload: Buffer): unknown {
    return fromAvro(this.#type, this.#isBytes ? payload : readAvro(this.#type, payload));
  }

  encode(value: unknown): Uint8Array {
    const converted = toAvro(this.#type, value);
    return this.#isBytes && Buffer.isBuffer(converted) ? converted : this.#type.toBuffer(converted);
  }
}

/** The problems of each pair of records, by reader and writer. A pair that is still being compared has none. */
type Compared = Map<AvroType, Map<AvroType, readonly string[]>>;
const PROBLEMS_MAX = 20;

function problemsOf(reader: AvroType, writer: AvroType, at: string, compared: Compared): readonly string[] {
  if (writer instanceof types.WrappedUnionType) {
    return writer.types.flatMap((branch) => problemsOf(reader, branch, at, compared));
  }
  const candidates = reader instanceof types.WrappedUnionType ? reader.types : [reader];
  const outcomes = candidates
    .filter((one) => matches(one, writer))
    .map((one) => innerProblems(one, writer, at, compared));
  if (outcomes.some((problems) => problems.length === 0)) return [];
  return outcomes[0] ?? [`${at}: ${nameOf(writer)} cannot be read as ${candidates.map(nameOf).join(' or ')}`];
}

function matches(reader: AvroType, writer: AvroType): boolean {
  if (kindOf(reader) !== kindOf(writer)) return PROMOTIONS[kindOf(reader)]?.includes(kindOf(writer)) === true;
  const unqualified = ({ name }: AvroType) => name?.split('.').at(-1);
  return unqualified(reader) === unqualified(writer) || reader.aliases?.includes(writer.name ?? '') === true;
}

function innerProblems(reader: AvroType, writer: AvroType, at: string, compared: Compared): readonly string[] {
  const [read, wrote] = [writtenAs(reader), writtenAs(writer)];
  if (read.logicalType === 'decimal' && wrote.logicalType === 'decimal' && (read.scale ?? 0) !== (wrote.scale ?? 0)) {
    return [`${at}: a decimal with scale ${wrote.scale ?? 0} cannot be read with scale ${read.scale ?? 0}`];
  }
  if (reader instanceof types.ArrayType && writer instanceof types.ArrayType) {
    return problemsOf(reader.itemsType, writer.itemsType, `${at}[]`, compared);
  }
  if (reader instanceof types.MapType && writer instanceof types.MapType) {
    return problemsOf(reader.valuesType, writer.valuesType, `${at}.*`, compared);
  }
  if (reader instanceof types.FixedType && writer instanceof types.FixedType && reader.size !== writer.size) {
    return [`${at}: ${writer.size} bytes cannot be read as ${reader.size}`];
  }
  if (reader instanceof types.EnumType && writer instanceof types.EnumType && read.default === undefined) {
    const known = new Set(reader.symbols);
    return writer.symbols.flatMap((symbol) => (known.has(symbol) ? [] : `${at}: the symbol ${symbol} is unknown`));
  }
  if (!(reader instanceof types.RecordType && writer instanceof types.RecordType)) return [];
  const byWriter = compared.get(reader) ?? new Map<AvroType, readonly string[]>();
  const earlier = byWriter.get(writer);
  if (earlier !== undefined) return earlier;
  compared.set(reader, byWriter.set(writer, []));
  const fields = new Map(writer.fields.map(({ name, type }) => [name, type]));
  const problems = reader.fields.flatMap(({ name, aliases, type }, index) => {
    const source = [name, ...aliases].map((one) => fields.get(one)).find((one) => one !== undefined);
    if (source !== undefined) return problemsOf(type, source, `${at}.${name}`, compared);
    return defaultOf(reader, index) === undefined ? [`${at}.${name} is missing, and has no default`] : [];
  });
  byWriter.set(writer, problems.slice(0, PROBLEMS_MAX));
  return problems.slice(0, PROBLEMS_MAX);
}

function nameOf(type: AvroType): string {
  return type.name ?? kindOf(type);
}
