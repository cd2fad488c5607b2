/** Charts of the last hour. uPlot is loaded with the first one. The caption has the latest values, or those under the pointer. */

import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type UPlot from 'uplot';
import type { History } from '#runtime/app/api/page-server/dashboard.js';
import { useAnswer } from './requests.js';
import { capitalized, clockText, durationText, rateText } from './widgets.js';

const HEIGHT = 150;
/** Readable on light and dark, and distinct for color-blind people. The style sheet has the same for the captions. */
const COLORS = { blue: '#4f7df3', red: '#e5534b', amber: '#d98e0b', teal: '#12a594' } as const;
const NUMBER_STEPS = [0.1, 1, 10, 100, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9].flatMap((one) => [one, 2 * one, 5 * one]);
const TIME_STEPS = [10, 15, 30, 60, 120, 300, 600, 900, 1800];

interface Line {
  readonly label: string;
  readonly color: keyof typeof COLORS;
  readonly values: readonly (number | null)[];
}

interface ChartProps {
  readonly title: string;
  /** Seconds since 1970, ascending. */
  readonly times: readonly number[];
  readonly lines: readonly Line[];
  readonly unit: 'rate' | 'count' | 'ms';
}

interface HistoryProps {
  /** Null: all together. */
  readonly pipeline: string | null;
  /** What they count, such as `jobs`. */
  readonly noun: string;
}

export function HistoryCharts({ pipeline, noun }: HistoryProps): JSX.Element {
  const { answer } = useAnswer<History>('pipelines.history', { pipeline }, { everyMs: 5000 });
  const { timeMs = 0, agesMs = [], failed = [], waiting = [] } = answer ?? {};
  const { handled = [], callMs = [] } = answer?.progress ?? answer ?? {};
  const times = agesMs.map((ageMs) => (timeMs - ageMs) / 1000);
  const rates: readonly Line[] = [
    { label: noun === 'events' ? 'handled' : 'done', color: 'blue', values: handled },
    { label: 'errors', color: 'red', values: failed },
  ];
  return (
    <div class="charts">
      <Chart title={`${capitalized(noun)} per second`} unit="rate" times={times} lines={rates} />
      <Chart
        title="Backlog"
        unit="count"
        times={times}
        lines={[{ label: 'waiting', color: 'amber', values: waiting }]}
      />
      {pipeline !== null && (
        <Chart
          title="Call duration"
          unit="ms"
          times={times}
          lines={[{ label: 'mean', color: 'teal', values: callMs }]}
        />
      )}
    </div>
  );
}

function Chart(props: ChartProps): JSX.Element {
  const { title, times, lines, unit } = props;
  const frame = useRef<HTMLDivElement>(null);
  const [plot, setPlot] = useState<UPlot | null>(null);
  const [pointed, setPointed] = useState<number | null>(null);
  useEffect(() => {
    const ending = new AbortController();
    const { signal } = ending;
    void import('uplot').then(({ default: Plot }) => {
      const element = frame.current;
      if (signal.aborted || element === null) return;
      const created = new Plot(optionsOf(props, element, setPointed), [[], ...lines.map(() => [])], element);
      const observer = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height: HEIGHT }));
      observer.observe(element);
      matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => created.redraw(), { signal });
      signal.addEventListener('abort', () => {
        observer.disconnect();
        created.destroy();
      });
      setPlot(created);
    });
    return () => ending.abort();
  }, []);
  useEffect(() => plot?.setData([[...times], ...lines.map(drawn)]), [plot, times.at(-1)]);
  const at = pointed ?? times.length - 1;
  const textOf = ({ values }: Line): string => (unit === 'ms' ? durationText : rateText)(values[at] ?? null);
  return (
    <figure class="card chart">
      <figcaption>
        <b>{pointed === null ? title : clockText(1000 * (times[at] ?? 0))}</b>
        {lines.map((line) => (
          <span key={line.label} class={line.color}>
            {textOf(line)} {line.label}
          </span>
        ))}
      </figcaption>
      <div ref={frame} role="img" aria-label={`${title}: ${times.length} samples of the last hour`} />
      {times.length < 2 && <p class="empty">Collecting data…</p>}
    </figure>
  );
}

/** Failures are drawn only where there are some: a red line along the axis would look like a problem. */
function drawn({ color, values }: Line): (number | null)[] {
  return values.map((value, at) => (color !== 'red' || value || values[at - 1] || values[at + 1] ? value : null));
}

function optionsOf(
  { lines, unit }: ChartProps,
  element: HTMLElement,
  onPoint: (at: number | null) => void,
): UPlot.Options {
  const axis: UPlot.Axis = {
    stroke: () => getComputedStyle(element).color,
    font: `11px ${getComputedStyle(element).fontFamily}`,
    ticks: { show: false },
    grid: { stroke: '#88888826', width: 1 },
  };
  const timeText = (seconds: number, step: number): string => clockText(1000 * seconds).slice(0, step < 60 ? 8 : 5);
  const valueText = (value: number): string =>
    unit === 'ms' && value > 0 ? durationText(value) : value.toLocaleString(undefined, { notation: 'compact' });
  const incrs = NUMBER_STEPS.filter((step) => unit !== 'count' || step >= 1);
  return {
    width: element.clientWidth,
    height: HEIGHT,
    padding: [8, 34, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    hooks: { setCursor: [({ cursor }) => onPoint(cursor.idx ?? null)] },
    series: [
      {},
      ...lines.map(({ color }) => ({
        stroke: COLORS[color],
        fill: `${COLORS[color]}1c`,
        width: 1.5,
        // A handler that is rarely called has a duration in few samples.
        spanGaps: unit === 'ms',
        points: { show: false },
      })),
    ],
    axes: [
      {
        ...axis,
        grid: { show: false },
        size: 26,
        space: (_, __, first, last) => (last - first > 600 ? 58 : 80),
        incrs: TIME_STEPS,
        values: (_, all, __, ___, step) => all.map((one) => timeText(one, step)),
      },
      { ...axis, size: unit === 'ms' ? 54 : 40, space: 26, incrs, values: (_, all) => all.map(valueText) },
    ],
    scales: {
      x: { range: (_, first, last) => (last === null ? [null, null] : [Math.min(first, last - 60), last]) },
      y: { range: (_, __, most) => [0, Math.max(unit === 'count' ? 4 : 1, 1.15 * most)] },
    },
  };
}
