/** The settings of a topic's schema. */

import {
  checked,
  derived,
  type Field,
  flag,
  list,
  oneOf,
  optional,
  text,
  textLike,
  type ValuesOf,
} from '../../../../core/kit/fields.ts';

const REGISTRY = '"registry", or the http or https URL of a schema registry';

export const TOPIC_SCHEMA_SETTINGS = {
  /**
   * A JSON Schema, or the path of a `.json`, `.avsc` or `.proto` file, or of a module whose default export is a Standard Schema. It is
   * registered at startup. Default: the latest version in the registry.
   */
  schema: derived({ expected: 'a value', read: (value: unknown) => value } satisfies Field<unknown>),
  /**
   * `registry` for the ensemble's schema registry, or the URL of an external one. Values are then stored in the registry's wire
   * format, and decoded for handlers. Default: `registry` for Avro and Protobuf; otherwise values are plain JSON.
   */
  from: derived(
    checked(textLike({ expected: REGISTRY }), (from) =>
      from === 'registry' || (/^https?:\/\//i.test(from) && URL.canParse(from)) ? null : REGISTRY,
    ),
  ),
  /** The schema applies only to events of these types, such as the one that starts a workflow. Default: all events. */
  types: derived(checked(list(text()), (types) => (types.length > 0 ? null : 'at least one event type'))),
  /** The subject in the registry. Default: `<topic>-value`. */
  subject: derived(textLike({ expected: 'the name of a subject', pattern: /^\P{Cc}{1,1000}$/u })),
  /** Also accept records with schemas of other subjects, for topics with several record types. Default: `false`. */
  anySubject: derived(flag(false)),
  /** The Protobuf message that published data is encoded as. Default: the first one in the schema. */
  message: derived(textLike({ expected: 'the name of a Protobuf message' })),
  /** A name for this version. Required for a Standard Schema, which is code and cannot be compared. */
  version: optional(textLike({ expected: 'a version name' })),
  /** The compatibility that a new version must have with the latest one. */
  compatibility: oneOf(['none', 'backward', 'forward', 'full'], 'backward'),
};

type SchemaValues = ValuesOf<typeof TOPIC_SCHEMA_SETTINGS>;
export type TopicSchemaConfig = Partial<SchemaValues> & Pick<SchemaValues, 'version' | 'compatibility'>;
