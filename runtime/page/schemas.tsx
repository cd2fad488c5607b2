/** The subjects of the schema registry, with their versions and the topics that use them. */

import type { JSX } from 'preact';
import type { SubjectReport } from '#runtime/app/api/requests/subjects.js';
import { useAnswer } from './requests.js';
import { go, linkTo, useAddress, type ViewProps } from './route.js';
import { Badge, Facts, Field, Heading, Pending, pretty, Table, Text } from './widgets.js';

const SHOWN = 500;
const FORMATS: Readonly<Record<string, string>> = { AVRO: 'Avro', PROTOBUF: 'Protobuf', JSON: 'JSON Schema' };

export function SchemasView({ params }: ViewProps): JSX.Element {
  const { subject } = params;
  const [filter, setFilter] = useAddress('filter');
  const { answer, problem } = useAnswer<readonly SubjectReport[]>('events.subjects', {}, { everyMs: 10_000 });
  const chosen = answer?.find((one) => one.subject === subject && one.registry === null);
  if (chosen !== undefined) return <Subject report={chosen} version={params.version} />;
  const found = answer?.filter((one) => one.subject.toLowerCase().includes(filter.toLowerCase())) ?? [];
  return (
    <>
      <Heading title="Schemas" />
      <Pending
        answer={answer}
        problem={problem ?? (answer === null || subject === undefined ? null : `There is no subject ${subject}.`)}
      />
      {answer !== null && answer.length > 20 && (
        <Field label="Filter by name" type="search" value={filter} onValue={setFilter} />
      )}
      {answer !== null && (
        <Table
          caption="Subjects"
          heads={['Subject', 'Format', 'Topics', 'Compatibility', 'Latest version']}
          numbers={[4]}
          empty="No schemas. Add one to the schemas section of your configuration, or register one with a client."
          rows={found.slice(0, SHOWN).map((one) => [
            one.registry === null ? (
              <a key="subject" href={linkTo('schemas', { subject: one.subject })}>
                {one.subject}
              </a>
            ) : (
              `${one.subject} at ${one.registry}`
            ),
            <Badge key="format" tone="quiet">
              {FORMATS[one.versions.at(-1)?.schemaType ?? ''] ?? 'external'}
            </Badge>,
            <Topics key="topics" topics={one.topics} />,
            one.compatibility ?? '–',
            one.versions.at(-1)?.version ?? '–',
          ])}
        />
      )}
      {found.length > SHOWN && (
        <p class="quiet">
          The first {SHOWN} of {found.length.toLocaleString()}.
        </p>
      )}
    </>
  );
}

function Subject({ report, version }: { report: SubjectReport; version: string | undefined }): JSX.Element {
  const { subject, versions, compatibility, topics } = report;
  const shown = versions.find((one) => String(one.version) === version) ?? versions.at(-1);
  const numbers = versions.map((one) => String(one.version)).reverse();
  return (
    <>
      <Heading title={subject} parent={{ title: 'Schemas', href: linkTo('schemas') }} />
      <div class="card padded">
        <Facts
          facts={[
            ['Format', FORMATS[shown?.schemaType ?? '']],
            ['Schema ID', shown?.id],
            ['Compatibility', compatibility],
            ['Topics', <Topics key="topics" topics={topics} />],
          ]}
        />
      </div>
      <Field
        label="Version"
        value={String(shown?.version)}
        list={numbers}
        onValue={(to) => go('schemas', { subject, version: to })}
      />
      {shown !== undefined && <SchemaText key={shown.id} id={shown.id} />}
    </>
  );
}

interface Schema {
  readonly schema: string;
  readonly references?: readonly { readonly name: string; readonly subject: string; readonly version: number }[];
}

function SchemaText({ id }: { readonly id: number }): JSX.Element {
  const { answer, problem } = useAnswer<Schema>('events.schema', { id });
  if (answer === null) return <Pending answer={answer} problem={problem} />;
  const { schema, references = [] } = answer;
  return (
    <>
      <Text label="Schema" text={pretty(schema)} />
      {references.length > 0 && (
        <Table
          caption="References"
          heads={['Reference', 'Subject', 'Version']}
          rows={references.map(({ name, subject, version }) => [
            name,
            <a key="subject" href={linkTo('schemas', { subject, version })}>
              {subject}
            </a>,
            version,
          ])}
        />
      )}
    </>
  );
}

function Topics({ topics }: Pick<SubjectReport, 'topics'>): JSX.Element {
  if (topics.length === 0) return <span class="quiet">–</span>;
  return (
    <>
      {topics.map((topic, index) => [
        index > 0 && ', ',
        <a key={topic} href={linkTo('topics', { topic })}>
          {topic}
        </a>,
      ])}
    </>
  );
}
