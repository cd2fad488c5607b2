/** Charts of the last hour, and of a key's windows. uPlot is loaded with the first. Captions have the latest values, or those under the pointer. */

import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type UPlot from 'uplot';
import type { History } from '#runtime/app/api/page-server/dashboard.js';
import { useAnswer } from './requests.js';
import { boundText, capitalized, clockText, durationText, numberText, rateText } from './widgets.js';

const HEIGHT = 150;
/** Readable on light and dark, and distinct for color-blind people. The style sheet has the same for the captions. */
const COLORS = { blue: '#4f7df3', red: '#e5534b', amber: '#d98e0b', teal: '#12a594' } as const;
const NUMBER_STEPS = [0.1, 1, 10, 100, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9].flatMap((one) => [one, 2 * one, 5 * one]);
const TIME_STEPS = [10, 15, 30, 60, 120, 300, 600, 900, 1800];
const BAR_COLORS = ['blue', 'teal', 'amber'] as const;
const DAY_SECONDS = 86_400;

type PlotStyle = Pick<UPlot.Options, 'series' | 'axes' | 'scales'>;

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
  const { frame, plot, pointed } = usePlot((axis) => linesStyle(props, axis));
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

function linesStyle({ lines, unit }: ChartProps, axis: UPlot.Axis): PlotStyle {
  const valueText = (value: number): string =>
    unit === 'ms' && value > 0 ? durationText(value) : value.toLocaleString(undefined, { notation: 'compact' });
  const incrs = NUMBER_STEPS.filter((step) => unit !== 'count' || step >= 1);
  return {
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
        values: (_, all, __, ___, step) => all.map((one) => tickText(one, step)),
      },
      { ...axis, size: unit === 'ms' ? 54 : 40, space: 26, incrs, values: (_, all) => all.map(valueText) },
    ],
    scales: {
      x: { range: (_, first, last) => (last === null ? [null, null] : [Math.min(first, last - 60), last]) },
      y: { range: (_, __, most) => [0, Math.max(unit === 'count' ? 4 : 1, 1.15 * most)] },
    },
  };
}

interface WindowsProps {
  readonly title: string;
  /** Among its neighbours, for its color. */
  readonly position: number;
  /** By their starts, ascending. */
  readonly windows: readonly { readonly startMs: number }[];
  readonly values: readonly (number | null)[];
}

/** A bar for each window. A line would hide the times without one. */
export function WindowsChart({ title, position, windows, values }: WindowsProps): JSX.Element {
  const color = BAR_COLORS[position % BAR_COLORS.length] ?? 'blue';
  const { frame, plot, pointed } = usePlot((axis, Plot) => barsStyle(COLORS[color], axis, Plot));
  const times = windows.map(({ startMs }) => startMs / 1000);
  useEffect(() => plot?.setData([times, [...values]]), [plot, times.join(), values.join()]);
  const at = Math.min(pointed ?? Infinity, times.length - 1);
  return (
    <figure class="card chart">
      <figcaption>
        <b>{title}</b>
        {boundText(windows[at]?.startMs ?? 0)} <span class={color}>{numberText(values[at] ?? null)}</span>
      </figcaption>
      <div ref={frame} role="img" aria-label={`${title} in each window`} />
    </figure>
  );
}

function barsStyle(color: string, axis: UPlot.Axis, Plot: typeof UPlot): PlotStyle {
  const paths = Plot.paths.bars?.({ size: [0.72, 40, 2], radius: [0.18, 0] });
  const valueText = (value: number) =>
    value.toLocaleString(undefined, { notation: 'compact', maximumSignificantDigits: 3 });
  return {
    series: [{}, { stroke: color, fill: color, width: 0, points: { show: false }, ...(paths && { paths }) }],
    axes: [
      {
        ...axis,
        grid: { show: false },
        size: 26,
        space: 70,
        values: (_, all, __, ___, step) => all.map((one) => dateTickText(one, step)),
      },
      { ...axis, size: 46, space: 26, values: (_, all) => all.map(valueText) },
    ],
    scales: {
      x: {
        range({ data: [times] }, first, last) {
          const margin = times.length > 1 ? (last - first) / (times.length - 1) / 2 : 60;
          return last === null ? [null, null] : [first - margin, last + margin];
        },
      },
      y: {
        range: (_, least, most) => [Math.min(0, 1.1 * least), least === 0 && most === 0 ? 1 : Math.max(0, 1.1 * most)],
      },
    },
  };
}

function dateTickText(seconds: number, step: number): string {
  const time = new Date(1000 * seconds);
  if (step >= 28 * DAY_SECONDS) return time.toLocaleDateString(undefined, { month: 'short', year: 'numeric' });
  const isDay = step >= DAY_SECONDS || clockText(1000 * seconds) === '00:00:00';
  return isDay ? time.toLocaleDateString(undefined, { month: 'short', day: 'numeric' }) : tickText(seconds, step);
}

function tickText(seconds: number, step: number): string {
  return clockText(1000 * seconds).slice(0, step < 60 ? 8 : 5);
}

/** Creates a plot in `frame`. `pointed` is the index of the value under the pointer. */
function usePlot(styleOf: (axis: UPlot.Axis, Plot: typeof UPlot) => PlotStyle) {
  const frame = useRef<HTMLDivElement>(null);
  const [plot, setPlot] = useState<UPlot | null>(null);
  const [pointed, setPointed] = useState<number | null>(null);
  useEffect(() => {
    const ending = new AbortController();
    const { signal } = ending;
    void import('uplot').then(({ default: Plot }) => {
      const element = frame.current;
      if (signal.aborted || element === null) return;
      const options: UPlot.Options = {
        width: element.clientWidth,
        height: HEIGHT,
        padding: [8, 34, 0, 0],
        legend: { show: false },
        cursor: { y: false, drag: { x: false, y: false } },
        hooks: { setCursor: [({ cursor }) => setPointed(cursor.idx ?? null)] },
        ...styleOf(axisIn(element), Plot),
      };
      const created = new Plot(options, [[], ...options.series.slice(1).map(() => [])], element);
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
  return { frame, plot, pointed };
}

function axisIn(element: HTMLElement): UPlot.Axis {
  return {
    stroke: () => getComputedStyle(element).color,
    font: `11px ${getComputedStyle(element).fontFamily}`,
    ticks: { show: false },
    grid: { stroke: '#88888826', width: 1 },
  };
}
