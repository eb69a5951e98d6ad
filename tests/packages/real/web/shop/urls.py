import json

from django.http import HttpResponse, JsonResponse
from django.templatetags.static import static
from django.urls import path
from redis import Redis
from rq import Queue

from .models import Order

queue = Queue(connection=Redis(), default_timeout=900)


def page(request):
    return HttpResponse(f'<script src="{static("app.js")}"></script>')


def orders(request):
    if request.method == "POST":
        return JsonResponse({"id": Order.objects.create(name=json.loads(request.body)["name"]).id})
    return JsonResponse({"orders": list(Order.objects.values())})


def jobs(request):
    if request.method != "POST":
        return orders(request)
    job = json.loads(request.body)
    return JsonResponse({"id": queue.enqueue("jobs.ship", job["name"], job.get("seconds", 0)).id})


urlpatterns = [path("", page), path("orders", orders), path("jobs", jobs)]
