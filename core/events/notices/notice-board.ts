/**
 * Collects notices from their sources, and decides which of them the log gets.
 *
 * Nothing is raised or cleared. A source says what holds now, so a notice goes away with its cause.
 */

import { NOTICE_KINDS, type Notice, type NoticeCode } from '../../kit/findings/notice.ts';

/** A notice without the members that its kind supplies. */
export interface Remark extends Pick<Notice, 'pipeline' | 'topic' | 'detail' | 'progress'> {
  readonly code: NoticeCode;
  /** Tells the remarks of one source apart, while their details change. */
  readonly subject?: string;
}

export interface NoticeSource {
  /** What holds now. It has to be cheap, because each status calls it. */
  list(): Iterable<Remark>;
  /** Fetches what `list` cannot know at once. It is called before a status, and every ten seconds. */
  measure?(): Promise<void> | void;
}

/** @returns what to call when the source has something new, so that the log gets it at once */
export type FollowNotices = (source: NoticeSource) => () => void;

interface Followed {
  readonly source: NoticeSource;
  readonly signal: AbortSignal;
  said: ReadonlySet<string>;
  measuring: Promise<void> | null;
}

export class NoticeBoard {
  readonly #followed = new Set<Followed>();
  readonly #warn: (text: string, pipeline: string | undefined) => void;

  constructor(warn: (text: string, pipeline: string | undefined) => void) {
    this.#warn = warn;
  }

  /** Follows sources until the signal aborts. */
  until(signal: AbortSignal): FollowNotices {
    return (source) => {
      const followed: Followed = { source, signal, said: new Set(), measuring: null };
      this.#dropEnded();
      this.#followed.add(followed);
      return () => void this.#read(followed);
    };
  }

  /** It logs those that are new. */
  current(): readonly Notice[] {
    this.#dropEnded();
    return [...this.#followed].flatMap((followed) => this.#read(followed));
  }

  /** Makes the next `current` exact. It may wait for a broker, and never rejects. */
  async measure(): Promise<void> {
    this.#dropEnded();
    const measured = [...this.#followed].filter(({ source }) => source.measure !== undefined);
    await Promise.all(measured.map((followed) => (followed.measuring ??= this.#measure(followed))));
  }

  async #measure(followed: Followed): Promise<void> {
    const measure = async () => await followed.source.measure?.();
    // An outage is a finding, and the source keeps what it knew before.
    await measure().catch(() => {});
    followed.measuring = null;
    this.#read(followed);
  }

  #read(followed: Followed): readonly Notice[] {
    if (followed.signal.aborted) return [];
    const remarks = [...followed.source.list()];
    const present = new Set(remarks.map(keyOf));
    const { said } = followed;
    followed.said = new Set([...present, ...[...said].filter(isSaidForGood)]);
    for (const remark of remarks) {
      if (said.has(keyOf(remark)) || NOTICE_KINDS[remark.code].isLogged === 'never') continue;
      const { detail, advice, pipeline } = noticeOf(remark);
      this.#warn(`${detail}. ${advice}`, pipeline);
    }
    return remarks.map(noticeOf);
  }

  #dropEnded(): void {
    for (const followed of this.#followed) if (followed.signal.aborted) this.#followed.delete(followed);
  }
}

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

function keyOf({ code, pipeline = '', subject = '' }: Remark): string {
  return `${code} ${pipeline} ${subject}`;
}

function isSaidForGood(key: string): boolean {
  return NOTICE_KINDS[key.slice(0, key.indexOf(' ')) as NoticeCode].isLogged === 'once';
}

function noticeOf({ code, subject: _, detail, ...rest }: Remark): Notice {
  const { label, advice } = NOTICE_KINDS[code];
  return {
    code,
    ...rest,
    label,
    // A detail may quote names from events, which must not control a terminal.
    detail: detail.replace(/\p{Cc}/gu, ' '),
    advice: advice.split('PIPELINE').join(rest.pipeline),
  };
}
