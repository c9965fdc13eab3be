// What a grid with users shows first.

import { html } from '../third_party/htm-preact.js';
import { logIn, read } from '../api.js';
import { Failure, submitted, useAction } from '../parts.js';

export function Login({ onLogin }) {
  const { run, error } = useAction();
  const submit = ({ user, secret }) => run(async () => {
    logIn(user.trim(), secret);
    onLogin(await read('whoami'));
  });
  return html`
    <main class="login">
      <form class="card stack" onSubmit=${submitted(submit)}>
        <img src="console/icon.svg" alt="" />
        <h1>Log in to Spacegrid</h1>
        <label>User<input name="user" autocomplete="username" autocapitalize="none" placeholder="Leave empty to use a token" autofocus /></label>
        <label>Password or token<input name="secret" type="password" autocomplete="current-password" required /></label>
        <${Failure} error=${error && { message: error.message }} />
        <button class="primary">Log in</button>
        <small>The console has your permissions. Closing this tab logs you out.</small>
      </form>
    </main>`;
}
