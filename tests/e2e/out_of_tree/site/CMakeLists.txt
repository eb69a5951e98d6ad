cmake_minimum_required(VERSION 3.25)
project(site VERSION 1.0.0 LANGUAGES C)
find_package(chassis REQUIRED)
chassis_service(NAME site SOURCES main.c FOLDERS web/)
