/** Wraps sentences and tables for a terminal. */

import { Help } from 'commander';

/** In backticks, or after "run: " up to the end of the sentence. */
const COMMAND = /`[^`]+`|(?<=run: ).+?(?=\. |$)/g;
/** Stands for a space at which no line may break. */
const GLUE = '\uffff';
const INDENT = '    ';

/** Breaks between words, and indents what follows a break. A command stays on one line if it fits, so that you can copy it. */
export function wrapped(text: string, width: number): string {
  const room = width - INDENT.length;
  const glue = (command: string): string => (command.length < room ? command.split(' ').join(GLUE) : command);
  const wrapLine = (line: string): string => {
    if (line.length <= width) return line;
    const lines = new Help().boxWrap(line.replace(COMMAND, glue), room).split('\n');
    return lines.join(`\n${INDENT}`).split(GLUE).join(' ');
  };
  return text.split('\n').map(wrapLine).join('\n');
}

/** Moves the columns that do not fit into a table below, which repeats the first column. @param table  from `formatTable` */
export function wrappedTable(table: string, width: number): string {
  const lines = table.split('\n');
  const [second = 0, ...later] = Array.from(lines[0]?.matchAll(/(?<= {2})\S/g) ?? [], ({ index }) => index);
  const cut = later.findLast((start) => start <= width);
  if (cut === undefined || lines.every((line) => line.length <= width)) return table;
  const rest = lines.map((line) => line.slice(0, second) + line.slice(cut));
  return [...lines.map((line) => line.slice(0, cut).trimEnd()), '', wrappedTable(rest.join('\n'), width)].join('\n');
}
