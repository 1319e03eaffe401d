/**
 * Re-exports the components, hooks and helpers that the console's views use, so that a view needs
 * only one import.
 */
export { useEffect, useMemo, useRef, useState } from 'preact/hooks';
export { formatDuration } from '../../../core/kernel/duration.ts';
export { call, type Problem, toProblem } from './api.ts';
export type { Area, ViewProps } from './area.ts';
export { Action, useAction } from './components/action.tsx';
export { Dialog, toast } from './components/dialog.tsx';
export { Search, Select } from './components/filters.tsx';
export { Graph, type GraphEdge, type GraphNode } from './components/graph.tsx';
export { HoldButton } from './components/hold.tsx';
export { Icon } from './components/icons.tsx';
export {
  Badge,
  Facts,
  Notice,
  PageHeader,
  Panel,
  Split,
  type Stat,
  Stats,
  Tabs,
} from './components/layout.tsx';
export { ExternalLink, Markdown } from './components/markdown.tsx';
export { Failure } from './components/failure.tsx';
export { Empty, Load } from './components/states.tsx';
export { type Column, Pager, Table } from './components/table.tsx';
export { type Bar, type Lane, Timeline } from './components/timeline.tsx';
export { Clipped, Code, Json, Time } from './components/values.tsx';
export {
  formatBytes,
  formatClockTime,
  type Content,
  formatDollars,
  percent,
  plural,
  type Tone,
  type View,
  escapeInvisible,
  formatInteger,
} from './format.ts';
export { IS_REPORT } from './is-report.ts';
export { useShortcut } from './keyboard.ts';
export {
  type Paged,
  USER_DATA_POLL_MS,
  useAllPages,
  useData,
  useLive,
  usePaged,
} from './resources.ts';
export type { Page } from './sources.ts';
export { link, linkHere, navigate, path, setQuery, useQuery, withQuery } from './router.ts';
export { useMissingRoleReason, useSession } from './session.ts';
export { type Endpoint, endpoint, get, post, type Schema } from './routes.ts';
