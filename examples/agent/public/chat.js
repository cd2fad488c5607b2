/** Shows the stored turns of a chat, and streams the tokens of those that have no answer yet. */

const chat = `/chats/${encodeURIComponent(new URLSearchParams(location.search).get('chat') ?? 'main')}`;
const [list, form, notice, template] = document.querySelectorAll('main, form, [role=status], template');
const views = new Map();
const pause = () => new Promise((resolve) => setTimeout(resolve, 500));

/** Each request is safe to repeat, so a click outlasts a restart of the server. */
async function put(path, body = {}) {
  for (;;) {
    const response = await fetch(chat + path, { method: 'PUT', body: JSON.stringify(body) }).catch(() => null);
    if (response?.ok) return;
    if (response?.status < 500) return alert(await response.text());
    await pause();
  }
}

function follow(id, text) {
  const source = new EventSource(`${chat}/${id}/stream`);
  let current;
  text.textContent = '';
  source.onmessage = (message) => {
    const { task, type, data } = JSON.parse(message.data);
    if (type === 'ended') return;
    // Each call of the model replaces the text, and so does each new attempt.
    if (type === 'reset' || task !== current) text.textContent = '';
    if (type === 'data') text.append(data);
    current = task;
  };
  return source;
}

function addView(id) {
  const article = list.appendChild(template.content.firstElementChild.cloneNode(true));
  const [title, text, status, approve, decline, stop] = article.children;
  let source;
  stop.onclick = () => put(`/${id}/stop`);
  return ({ question, answer, approval, ended = answer === undefined ? undefined : 'done' }) => {
    title.textContent = question;
    status.textContent = ended ?? (approval ? `${approval.toolName} ${JSON.stringify(approval.input)}?` : 'answering');
    stop.hidden = Boolean(ended);
    for (const button of [approve, decline]) {
      button.hidden = stop.hidden || !approval;
      button.onclick = () =>
        put(`/${id}/decision`, { toolCallId: approval.toolCallId, isApproved: button === approve });
    }
    // A browser has only six connections to a host, and gives a stream up after a proxy's 502.
    if (ended || approval) source?.close();
    else if (!source || source.readyState === EventSource.CLOSED) source = follow(id, text);
    if (ended && text.textContent !== answer) text.textContent = answer ?? '';
  };
}

async function refresh() {
  try {
    for (const turn of await (await fetch(chat)).json()) {
      if (!views.has(turn.id)) views.set(turn.id, addView(encodeURIComponent(turn.id)));
      views.get(turn.id)(turn);
    }
    notice.textContent = '';
  } catch {
    notice.textContent = 'Reconnecting…';
  }
}

form.onsubmit = (event) => {
  event.preventDefault();
  put('', { id: `${Date.now()}`, question: form.question.value }).then(refresh);
  form.reset();
};

for (;;) await refresh().then(pause);
