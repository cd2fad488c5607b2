/** Where a stream is the wrong tool, its refusal shows the SQL table and the query to write instead. */

/** A table's name has only letters, digits and _. */
function nameOf(topic: string): string {
  return topic.replaceAll(/\W/g, '_').replace(/^(?![a-z])/i, 'rows_');
}

/** Topics such as `order` or `index` are words of SQL. */
const quoted = (topic: string): string => `"${nameOf(topic)}"`;

function tableOf(topic: string, columns: string): string {
  const from = nameOf(topic) === topic ? '' : `from: '${topic}', `;
  return `defineTable('${nameOf(topic)}', { ${from}rows: 'latest', columns: { ${columns} } })`;
}

function advice(purpose: string, tables: readonly string[], sql: string): string {
  return `${purpose}, use a SQL table, with your own fields as its columns: ${tables.join(' and ')}, and then app.query('${sql}')`;
}

/** The aggregates that `groupBy` lacks, because it could not take a row back. */
const AGGREGATES = {
  percentile: 'median(amount), percentile(amount, 95)',
  collect: 'json_group_array(amount)',
  reduce: 'group_concat(amount)',
};

export type Irreversible = keyof typeof AGGREGATES;

export function isIrreversible(by: unknown): by is Irreversible {
  return typeof by === 'string' && Object.hasOwn(AGGREGATES, by);
}

export function sqlForGroups(topic: string, aggregate: Irreversible): string {
  const sql = `select team, ${AGGREGATES[aggregate]} from ${quoted(topic)} group by team`;
  return advice('For any aggregate of rows that change', [tableOf(topic, "team: 'text', amount: 'real'")], sql);
}

/** @param other  the topic that its rows are paired with, if any */
export function sqlForRows(topic: string, other: string | undefined): string {
  const own = tableOf(topic, "owner: 'text', status: 'text'");
  if (other === undefined)
    return advice('To find rows by another field', [own], `select key, status from ${quoted(topic)} where owner = ?`);
  const sql = `select a.key, b.name from ${quoted(topic)} a join ${quoted(other)} b on b.key = a.owner where a.status = ?`;
  return advice('For a join that follows both sides', [own, tableOf(other, "name: 'text'")], sql);
}
