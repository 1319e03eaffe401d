/**
 * The entry point of the web console. It shows the sign-in form until the server accepts the
 * credentials, and then the main frame with the views.
 */
import './styles/index.css'; // imported first, so that each component's own rules override these
import { render } from 'preact';
import { useLayoutEffect } from 'preact/hooks';
import { recoveries, signedOut } from './api.ts';
import type { Area } from './area.ts';
import { Load } from './components/states.tsx';
import { discardOthersDrafts } from './drafts.ts';
import type { View } from './format.ts';
import { Brand, Frame, availableSections } from './frame.tsx';
import { useData } from './resources.ts';
import { endpoint } from './routes.ts';
import { session } from './session.ts';
import { useStore } from './store.ts';
import { beginSignIn, endSignIn, followAddress, setToken, token } from './token.ts';
import * as registered from './views/index.ts';

/** How often the server's description of itself and of the user is reloaded. */
const SESSION_MS = 10_000;
/** The console's features. Each `Area` adds views and other parts to the page. */
const areas: readonly Area[] = Object.values(registered);

function App(): View {
  const bearer = useStore(token);
  return useStore(signedOut) ? <SignIn /> : <SignedIn key={bearer} />;
}

function SignedIn(): View {
  const server = useData(endpoint('/server'), SESSION_MS);
  const home = server.data?.home;
  const person = server.data?.person.name;
  useLayoutEffect(() => {
    if (home !== undefined && person !== undefined) void discardOthersDrafts(home, person);
  }, [home, person]);
  if (server.data === undefined) {
    return (
      <main class="gate">
        <Brand />
        <h1 class="hidden">Console</h1>
        <Load of={server}>{() => null}</Load>
      </main>
    );
  }
  session.set(server.data);
  endSignIn();
  return <Frame areas={areas} />;
}

function SignIn(): View {
  useLayoutEffect(() => {
    document.title = 'Sign in · Skein';
    beginSignIn();
  }, []);
  // The user may paste the whole URL, in which the token follows `k=`.
  const submit = (event: Event): void => {
    event.preventDefault();
    setToken(
      (event.target as HTMLFormElement)
        .querySelector('input')!
        .value.trim()
        .replace(/^.*[#?&]k=/, ''),
    );
  };
  const form = (
    <form class="stack" onSubmit={submit}>
      <p>
        The token is missing or no longer valid. Open or paste the URL that{' '}
        <code>skein console</code> printed.
      </p>
      <label class="field">
        URL or token
        <input type="password" autocomplete="off" required />
      </label>
      <button type="submit" class="button primary">
        Sign in
      </button>
    </form>
  );
  const Custom = areas.find((area) => area.SignIn !== undefined)?.SignIn;
  return (
    <main class="gate">
      <Brand />
      <h1>Sign in</h1>
      {Custom === undefined ? form : <Custom>{form}</Custom>}
    </main>
  );
}

recoveries.push(...areas.flatMap(({ recover }) => recover ?? []));
/** When a new token arrives, leave the sign-in form and try that token. */
token.watch(() => token.value === '' || signedOut.set(false));
followAddress(`/${availableSections(areas)[0]!.id}`);
render(<App />, document.querySelector('#app')!);
