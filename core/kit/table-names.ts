/** A stream's `keep` with a name is the table `<pipeline>/<name>`. No pipeline has a slash in its name. */

/** @param table  '' for the unnamed one */
export function tableNameOf(pipeline: string, table: string): string {
  return table === '' ? pipeline : `${pipeline}/${table}`;
}

/** Undoes `tableNameOf`. */
export function splitTableName(name: string): readonly [pipeline: string, table: string] {
  const [, pipeline = name, table = ''] = /^([^/]+)\/(.+)$/.exec(name) ?? [];
  return [pipeline, table];
}
