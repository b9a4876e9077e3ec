// What the server says of itself as it serves the page.

const settings = document.documentElement.dataset.settings.split(' ');

/** There is no `alertmanager.yml`: alerts are only forwarded, and silences have no effect here. */
export const forwardsOnly = settings.includes('forwards-only');

/** Whether the server reads the Alertmanagers' routes and notification logs. */
export const confirms = settings.includes('confirms');

/** Whether `--delivery.pagers` tells pages from other notifications. */
export const namesPagers = settings.includes('pagers');

/** Whether the server knows of any notifications: its own, or the Alertmanagers'. */
export const seesNotifications = !forwardsOnly || confirms;

/** Whether the server keeps a history (`--history.enabled`). */
export const hasHistory = settings.includes('history');

/** The server refuses whatever this page sends (`--web.page=read-only`). */
export const isReadOnly = settings.includes('read-only');

/** Whether the silence form is offered. Where alerts are only forwarded, it continues in Alertmanager. */
export const canSilence = !isReadOnly;

export const canAcknowledge = !forwardsOnly && !isReadOnly;

/** The user that `--web.user-from` has identified, if any. */
export const serverUser = new URLSearchParams(settings.join('&')).get('user') ?? '';
