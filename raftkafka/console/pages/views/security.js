// The Security view: ACLs, SCRAM users and client quotas, each in its own tab.

import { acls } from "../acls.js";
import { show } from "../dom.js";
import { card, filterField, polled, tabs } from "../parts.js";
import { quotas } from "../quotas.js";
import { t } from "../texts.js";
import { users } from "../users.js";

const POLL_INTERVAL_MS = 5000;

/** Each tab has the `path` of its data, a `view(data, filter, refresh)`, and a `button(data, refresh)` that adds an entry. */
const TABS = { acls, users, quotas };

export function open(root, [requested]) {
  const name = Object.hasOwn(TABS, requested) ? requested : "acls";
  const tab = TABS[name];
  let text = "";
  const draw = () => {
    const controls = [filterField(text, (value) => { text = value; draw(); }), source.data && tab.button(source.data, source.refresh)];
    show(root, card(t("security.name"), controls, tabs("#/security", Object.keys(TABS).map((each) => [each, t(`${each}.name`)]), name), source.view((data) => tab.view(data, text, source.refresh))));
  };
  const source = polled(tab.path, {}, draw, POLL_INTERVAL_MS);
  draw();
  return source.end;
}
