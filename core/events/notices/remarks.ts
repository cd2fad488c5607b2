/**
 * What the sources of notices say, and which of it the log gets. runtime/events/shared/notice-board.ts follows the sources.
 *
 * Nothing is raised or cleared. A source says what holds now, so a notice goes away with its cause.
 */

import { NOTICE_KINDS, type Notice, type NoticeCode } from '../../kit/findings/notice.ts';

/** A notice without the members that its kind supplies. */
export interface Remark extends Pick<Notice, 'pipeline' | 'table' | 'topic' | 'detail' | 'progress'> {
  readonly code: NoticeCode;
  /** Tells the remarks of one source apart, while their details change. */
  readonly subject?: string;
  /** For a case in which the advice of its kind would not work. */
  readonly advice?: string;
}

export interface NoticeSource {
  /** What holds now. It has to be cheap, because each status calls it. */
  list(): Iterable<Remark>;
  /** Fetches what `list` cannot know at once. It is called before a status, and every ten seconds. The caller awaits its result. */
  measure?(): unknown;
}

/** @returns what to call when the source has something new, so that the log gets it at once */
export type FollowNotices = (source: NoticeSource) => () => void;

/** Gives a source the context that it lacks, such as the name of its pipeline. */
export function completing(follow: FollowNotices, complete: (remark: Remark) => Remark): FollowNotices {
  return (source) =>
    follow({
      list: () => Array.from(source.list(), complete),
      ...(source.measure && { measure: () => source.measure?.() }),
    });
}

/** @param step  such as `operator join` */
export function ofStep(follow: FollowNotices, step: string): FollowNotices {
  return completing(follow, (remark) => ({ ...remark, detail: `${step}: ${remark.detail}` }));
}

/** Remembers what the log has said of one source. */
export class SaidRemarks {
  #said = new Map<string, NoticeCode>();

  /** Takes all that holds now. @returns what the log has to say */
  update(remarks: readonly Remark[]): readonly Remark[] {
    const before = this.#said;
    const lasting = [...before].filter(([, code]) => NOTICE_KINDS[code].isLogged === 'once');
    this.#said = new Map([...lasting, ...remarks.map((remark) => [keyOf(remark), remark.code] as const)]);
    return remarks.filter((remark) => !before.has(keyOf(remark)) && NOTICE_KINDS[remark.code].isLogged !== 'never');
  }
}

function keyOf({ code, pipeline = '', subject = '' }: Remark): string {
  return `${code} ${pipeline} ${subject}`;
}

export function noticeOf(remark: Remark): Notice {
  const { code, subject: _, detail, advice = NOTICE_KINDS[code].advice, ...rest } = remark;
  const { label } = NOTICE_KINDS[code];
  return {
    code,
    ...rest,
    label,
    // A detail may quote names from events, which must not control a terminal.
    detail: detail.replace(/\p{Cc}/gu, ' '),
    advice: advice.split('PIPELINE').join(rest.pipeline),
  };
}
