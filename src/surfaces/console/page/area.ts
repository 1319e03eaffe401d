/**
 * The plug-in interface of the console. An area is one feature, such as runs or the inbox, and a
 * file in `views/` exports it with the views and other parts that it adds.
 */
import type { Recover } from './api.ts';
import type { View } from './format.ts';
import type { Place } from './router.ts';

export interface ViewProps<Name extends string = never> {
  readonly params: Readonly<Record<Name, string>>;
  readonly query: Place['query'];
}

type Part = () => View | null;

export interface Area {
  /**
   * The views by path pattern, such as `/runs/:run`. The first segment names the section of the
   * navigation.
   */
  readonly views?: Readonly<Record<string, (props: ViewProps<string>) => View>>;
  /** By section: a hook that returns the count to show beside it in the navigation. */
  readonly counts?: Readonly<Record<string, () => number | string | undefined>>;
  /** Shown at the right end of the top bar. */
  readonly Toolbar?: Part;
  /** Shown above every view. */
  readonly Banner?: Part;
  /** Shown in the account dialog. */
  readonly Account?: Part;
  /** Replaces the sign-in form, which it receives as `children`. */
  readonly SignIn?: (props: { readonly children: View }) => View;
  /**
   * Lets the area retry a request that the server rejected, for example after it has asked for a
   * passkey.
   */
  readonly recover?: Recover;
}
