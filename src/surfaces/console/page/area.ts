/** What a file in `views/` adds to the console. */
import type { Recover } from './api.ts';
import type { View } from './figures.ts';
import type { Place } from './router.ts';

export interface ViewProps<Name extends string = never> {
  readonly params: Readonly<Record<Name, string>>;
  readonly query: Place['query'];
}

type Part = () => View | null;

export interface Area {
  /** By pattern, such as `/runs/:run`. The first segment names the section of the navigation. */
  readonly views?: Readonly<Record<string, (props: ViewProps<string>) => View>>;
  /** By section: a hook for the number in the navigation. */
  readonly counts?: Readonly<Record<string, () => number | string | undefined>>;
  /** At the right end of the top bar. */
  readonly Toolbar?: Part;
  /** Above every view. */
  readonly Banner?: Part;
  /** In the dialog that shows the person. */
  readonly Account?: Part;
  /** Replaces the sign-in form, which it receives as `children`. */
  readonly SignIn?: (props: { readonly children: View }) => View;
  readonly recover?: Recover;
}
